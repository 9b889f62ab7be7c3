import { callHead } from '../../compute/data/chat/tool-syntax.ts'
import type { CallConstraint } from '../../compute/grammar/constraint.ts'
import { longestBeginning } from './longest-beginning.ts'

export interface ParsedCall {
  id: string
  name: string
  /** The arguments, as JSON text. */
  arguments: string
}

/** A further piece of the call at `index`. Only a call's first delta has its id and name. */
export type CallDelta = Partial<ParsedCall> & { index: number; arguments: string }

/** Separates an answer into content and tool calls as it streams. The grammar has already made the calls well-formed. */
export class ToolCallParser {
  readonly calls: ParsedCall[] = []
  /** Tool names by their heads: the texts that lead up to a call's arguments. */
  readonly #heads = new Map<string, string>()
  readonly #id: string
  /** Text that may turn out to begin a head. */
  #held = ''
  /** The position in the JSON; defined only within the arguments of the last call. */
  #json: { depth: number; isInString: boolean; isEscaped: boolean } | undefined

  /**
   * @param constraint the tools and their syntax; without it, all text is content
   * @param id a text unique to the answer, from which the calls' ids are made
   */
  constructor(constraint: CallConstraint | undefined, id: string) {
    this.#id = id
    if (!constraint) return
    const { syntax, tools } = constraint
    for (const { name } of tools) {
      const head = callHead(syntax, name)
      this.#heads.set(syntax.separator + head, name).set(head, name)
    }
  }

  push(text: string): { content: string; deltas: CallDelta[] } {
    const heads = [...this.#heads.keys()]
    const before = this.calls.map(call => call.arguments.length)
    let content = ''
    for (const character of text) {
      if (this.#json) this.#readArguments(character)
      else content += this.#readText(character, heads)
    }
    content += this.#release(this.#held.length - longestBeginning(this.#held, heads))
    const deltas = this.calls.flatMap((call, index): CallDelta[] => {
      if (index >= before.length) return [{ index, ...call }]
      const added = call.arguments.slice(before[index])
      return added === '' ? [] : [{ index, arguments: added }]
    })
    return { content, deltas }
  }

  /** Returns the content that was held back. Call it after the last `push`. */
  end(): string {
    return this.#release(this.#held.length)
  }

  /** Returns the API's `finish_reason`. A call that was cut off, also by a stop string, must not look complete. */
  finishReason(reason: 'stop' | 'length'): 'stop' | 'length' | 'tool_calls' {
    if (this.#json || reason === 'length') return 'length'
    return this.calls.length > 0 ? 'tool_calls' : 'stop'
  }

  /** @returns the content in front of a head that this character completes */
  #readText(character: string, heads: readonly string[]): string {
    this.#held += character
    const head = heads.find(each => this.#held.endsWith(each))
    if (head === undefined) return ''
    const content = this.#release(this.#held.length - head.length)
    this.#held = ''
    this.#json = { depth: 0, isInString: false, isEscaped: false }
    this.calls.push({ id: `call_${this.#id}_${this.calls.length}`, name: this.#heads.get(head)!, arguments: '' })
    return content
  }

  #readArguments(character: string): void {
    const json = this.#json!
    this.calls.at(-1)!.arguments += character
    if (json.isEscaped) json.isEscaped = false
    else if (character === '"') json.isInString = !json.isInString
    else if (json.isInString) json.isEscaped = character === '\\'
    else if (character === '{') json.depth++
    else if (character === '}' && --json.depth === 0) this.#json = undefined
  }

  /** Releases held characters as content. After the first call they are only syntax, and are dropped. */
  #release(length: number): string {
    const text = this.#held.slice(0, length)
    this.#held = this.#held.slice(length)
    return this.calls.length === 0 ? text : ''
  }
}

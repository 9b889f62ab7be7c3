import { callHead } from '../../compute/data/tool-syntax.ts'
import type { CallConstraint } from '../../compute/grammar/constraint.ts'
import { longestBeginning } from './longest-beginning.ts'

export interface ParsedCall {
  id: string
  name: string
  /** JSON text. */
  arguments: string
}

/** More of the call at `index`. Only its first delta has its id and name. */
export type CallDelta = Partial<ParsedCall> & { index: number; arguments: string }

/** Separates an answer into content and tool calls as it streams. The grammar has already made the calls well-formed. */
export class ToolCallParser {
  readonly calls: ParsedCall[] = []
  /** Tool names, by the texts that lead up to their arguments. */
  readonly #heads = new Map<string, string>()
  readonly #id: string
  /** May turn out to begin a head. */
  #held = ''
  /** Defined within the arguments of the last call. */
  #json: { depth: number; isInString: boolean; isEscaped: boolean } | undefined

  /** @param constraint without one, all text is content @param id unique to the answer */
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

  /** The content that was held back. */
  end(): string {
    return this.#release(this.#held.length)
  }

  /** A call that was cut off, also by a stop string, must not look complete. */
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

  /** After the first call, text is only syntax. */
  #release(length: number): string {
    const text = this.#held.slice(0, length)
    this.#held = this.#held.slice(length)
    return this.calls.length === 0 ? text : ''
  }
}

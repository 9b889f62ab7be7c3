import { type Document, isCollection, isMap, isPair, isScalar, LineCounter, parseDocument, visit } from 'yaml'
import { MurmurError } from '../../core/errors.ts'
import type { Problem } from '../../core/settings/problems.ts'

/** A parsed YAML text that knows the line and column of everything in it, for error messages. */
export class YamlSource {
  readonly #path: string
  readonly #lines = new LineCounter()
  readonly #document: Document.Parsed

  /**
   * @param path where the text comes from, for messages
   * @throws MurmurError `SPECIFICATION_INVALID` for a text of more than `maximumBytes`
   */
  constructor(text: string, path: string, maximumBytes: number) {
    this.#path = path
    if (Buffer.byteLength(text) > maximumBytes) {
      throw this.#error(0, `Expected at most ${maximumBytes} bytes, got ${Buffer.byteLength(text)}`)
    }
    this.#document = parseDocument(text, {
      lineCounter: this.#lines,
      prettyErrors: false,
      stringKeys: true,
      uniqueKeys: true,
    })
  }

  /**
   * Returns the text's value; an empty text gives a mapping without keys.
   * @throws MurmurError `SPECIFICATION_INVALID`
   */
  value(): unknown {
    const fault = this.#document.errors[0] ?? this.#document.warnings[0]
    if (fault?.code === 'DUPLICATE_KEY') {
      throw this.#error(fault.pos[0], `The key ${this.#keyAt(fault.pos[0])} is there twice: expected it once`)
    }
    if (fault) {
      const hint =
        fault.code === 'BLOCK_AS_IMPLICIT_KEY'
          ? '. Check the indentation of the next line, and quote a value that contains ": "'
          : ''
      throw this.#error(fault.pos[0], `Not YAML: ${fault.message.split('\n')[0]}${hint}`)
    }
    visit(this.#document, {
      // An alias can make a small file mean an enormous one, and nothing here is worth repeating.
      Alias: (_, alias) => {
        throw this.#error(
          alias.range?.[0] ?? 0,
          `Expected a value, got the alias *${alias.source}: aliases are not supported`,
        )
      },
    })
    return this.#document.toJS() ?? {}
  }

  /**
   * Returns an error for the problem that comes first in the text; missing keys come last. Its message is one line with
   * file, line, column, key, value and what was expected.
   */
  problem(problems: readonly Problem[]): MurmurError {
    const placed = problems.map(problem => ({ problem, offset: this.#offset(problem) }))
    // What is missing comes last: a misspelt key says why it is.
    const missing = ({ atKey, value }: Problem) => Number(!atKey && value === undefined)
    const { problem, offset } = placed.toSorted(
      (a, b) => missing(a.problem) - missing(b.problem) || a.offset - b.offset,
    )[0]!
    const others = problems.length > 1 ? ` (and ${problems.length - 1} more)` : ''
    const { path, value, expected, suggestion } = problem
    return this.#error(offset, problem.message + others, { key: path.join('.'), value, expected, suggestion })
  }

  /** Returns the offset of a problem's value or key. Something that is missing gets the offset of its parent. */
  #offset({ path, atKey }: Problem): number {
    for (let depth = path.length; depth > 0; depth--) {
      const parent: unknown = depth > 1 ? this.#document.getIn(path.slice(0, depth - 1), true) : this.#document.contents
      if (!isCollection(parent)) continue
      const name = path[depth - 1]
      const item = isMap(parent)
        ? parent.items.find(pair => isScalar(pair.key) && pair.key.value === name)
        : parent.items[Number(name)]
      const node = isPair(item) ? (atKey || depth < path.length || !item.value ? item.key : item.value) : item
      const range = (node as { range?: [number, number, number] | null } | undefined)?.range
      if (range) return range[0]
    }
    return 0
  }

  #keyAt(offset: number): string {
    let found = ''
    visit(this.#document, {
      Pair: (_, { key }) => {
        if (isScalar(key) && key.range?.[0] === offset) found = `\`${key.value}\``
      },
    })
    return found
  }

  #error(offset: number, message: string, details: Record<string, unknown> = {}): MurmurError {
    const { line, col } = this.#lines.linePos(offset)
    const where = { path: this.#path, line: Math.max(1, line), column: Math.max(1, col) }
    return new MurmurError({
      code: 'SPECIFICATION_INVALID',
      message: `${where.path}:${where.line}:${where.column}: ${message}`,
      details: { ...where, ...details },
    })
  }
}

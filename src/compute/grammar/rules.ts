/** A part of a schema that no grammar here enforces. Whoever catches it knows where in the schema it is. */
export class Unsupported extends Error {}

/** The longest grammar. XGrammar holds a token mask for each position in a grammar, so this bounds its memory. */
const MOST_CHARACTERS = 1 << 18

/** A growing grammar in XGrammar's EBNF. */
export class Rules {
  readonly #names = new Map<string, string>()
  #text = ''

  /** The name of a rule with this body. Equal rules are compiled once. */
  add(body: string): string {
    return this.once(body, () => body)
  }

  /** The name of the rule for a key. `body` runs the first time only, and may refer to the rule itself. @throws Unsupported */
  once(key: string, body: (self: string) => string): string {
    const known = this.#names.get(key)
    if (known) return known
    const name = `r${this.#names.size}`
    this.#names.set(key, name)
    const line = `${name} ::= ${body(name)}\n`
    this.#text += line
    if (this.#text.length > MOST_CHARACTERS) throw new Unsupported('the schema is too large to compile')
    return name
  }

  withRoot(body: string): string {
    const text = `root ::= ${body}\n${this.#text}`
    return text + Array.from(new Set(text.match(/\bempty\d+/g)), name => `${name} ::= ""\n`).join('')
  }
}

/** Writes a text as a literal of EBNF, which has the escapes of JSON. */
export const literal = (text: string): string => JSON.stringify(text)

/**
 * Writes a choice between alternatives. XGrammar 0.1.27 merges the common prefixes and suffixes of alternatives in one
 * step, and then accepts mixtures of them. Ending each with an empty rule of its own leaves no common suffix. A bare
 * `|` is safe where alternatives begin differently.
 */
export const choice = (options: readonly string[]): string =>
  options.length === 1 ? `(${options[0]})` : `(${options.map((option, i) => `${option} empty${i}`).join(' | ')})`

/** An inclusive range of counts. `max` may be infinite. */
export interface Count {
  min: number
  max: number
}

export function repeat(element: string, { min, max }: Count, star = `${element}*`): string {
  if (max === 0) return '""'
  if (max < Infinity) return `${element}{${min},${max}}`
  return min === 0 ? star : `${element}{${min}} ${star}`
}

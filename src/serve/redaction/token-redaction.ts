import type { Finding } from '../../compute/data/personal/finding.ts'
import type { PersonalData } from '../../compute/data/personal/personal-data.ts'
import { type Tokenizer, tokenOffsets } from '../../compute/data/tokenizers/tokenizer.ts'
import type { Placeholders } from './placeholders.ts'

/** A sequence without personal data. */
export interface RedactedTokens {
  tokens: number[]
  /** The index in `tokens` of each token of the original sequence; undefined for one that was replaced. */
  places: (number | undefined)[]
}

/** A range of the text, and what stands there instead. */
interface Replacement {
  start: number
  end: number
  by: string
}

/** Neighbouring tokens that contain personal data. */
interface Stretch {
  from: number
  to: number
  replacements: Replacement[]
}

/**
 * Replaces the tokens that contain personal data by placeholders. All others stay as they are: encoding their text
 * again might give other tokens.
 */
export class TokenRedaction {
  readonly #tokenizer: Tokenizer
  readonly #data: PersonalData
  readonly #placeholders: Placeholders

  constructor(tokenizer: Tokenizer, data: PersonalData, placeholders: Placeholders) {
    this.#tokenizer = tokenizer
    this.#data = data
    this.#placeholders = placeholders
  }

  /** Whether a sequence ends in the middle of personal data. */
  isHalfWritten(tokens: readonly number[]): boolean {
    const { text } = tokenOffsets(this.#tokenizer, tokens)
    return halfWritten(text, this.#data.in(text)) !== undefined
  }

  apply(tokens: readonly number[]): RedactedTokens {
    const { starts, text } = tokenOffsets(this.#tokenizer, tokens)
    const redacted: number[] = []
    const places: RedactedTokens['places'] = []
    const keep = (to: number) => {
      while (places.length < to) places.push(redacted.push(tokens[places.length]!) - 1)
    }
    for (const { from, to, replacements } of stretches(this.#replacementsIn(text), starts)) {
      keep(from)
      redacted.push(...this.#tokenizer.encode(replaced(text, starts[from]!, starts[to]!, replacements)))
      while (places.length < to) places.push(undefined)
    }
    keep(tokens.length)
    return { tokens: redacted, places }
  }

  /**
   * Returns the replacements for a text. Half-written data at the end is left out: whoever writes on begins it anew.
   */
  #replacementsIn(text: string): Replacement[] {
    const findings = this.#data.in(text)
    const half = halfWritten(text, findings) ?? text.length
    const replacements = findings
      .filter(({ start }) => start < half)
      .map(({ kind, start, end }) => ({ start, end, by: this.#placeholders.for(kind, text.slice(start, end)) }))
    const start = Math.max(half, replacements.at(-1)?.end ?? 0)
    return start < text.length ? [...replacements, { start, end: text.length, by: '' }] : replacements
  }
}

function replaced(text: string, from: number, to: number, replacements: readonly Replacement[]): string {
  let replaced = ''
  let done = from
  for (const { start, end, by } of replacements) {
    replaced += text.slice(done, start) + by
    done = end
  }
  return replaced + text.slice(done, to)
}

/**
 * Groups replacements by the tokens that they touch.
 * @param starts the offset of each token in the text, and then the text's end
 */
function stretches(replacements: readonly Replacement[], starts: readonly number[]): Stretch[] {
  const all: Stretch[] = []
  for (const replacement of replacements) {
    const last = all.at(-1)
    const to = starts.findIndex(start => start >= replacement.end)
    const own = starts[starts.findLastIndex(start => start <= replacement.start)]!
    const from = starts.indexOf(own)
    if (last && from < last.to) {
      last.to = Math.max(last.to, to)
      last.replacements.push(replacement)
    } else all.push({ from, to, replacements: [replacement] })
  }
  return all
}

/**
 * The number of characters at a text's end that are searched. Longer beginnings of addresses and numbers are found as
 * such.
 */
const LONGEST = 100

const WORD_STARTS = /(?<![\p{L}\p{N}])./gsu

/**
 * Returns the offset at which a text ends with the beginning of personal data that it also contains in full, because a
 * model is repeating it; undefined if it does not. No pattern finds half an address.
 * @param findings the personal data found in the text
 */
function halfWritten(text: string, findings: readonly Finding[]): number | undefined {
  const last = text.slice(-LONGEST).toLowerCase()
  const end = last.replace(/\ufffd+$/, '') // of a character that is half-written itself
  const known = findings.map(finding => text.slice(finding.start, finding.end).toLowerCase())
  const half = [...end.matchAll(WORD_STARTS)]
    .map(({ index }) => end.slice(index))
    .find(part => known.some(whole => whole.length > part.length && whole.startsWith(part)))
  return half === undefined ? undefined : text.length - (last.length - end.length) - half.length
}

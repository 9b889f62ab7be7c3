import { asUnicode16 } from './unicode-versions.ts'

/** GPT-2's words, within which bytes are merged (Radford et al. 2019, encoder.py). */
const WORDS =
  /'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\p{White_Space}\p{L}\p{N}]+|\p{White_Space}+(?!\P{White_Space})|\p{White_Space}+/gu

export function gpt2Words(text: string): string[] {
  const matched = asUnicode16(text)
  // The words leave no gaps, and `match` is much faster than asking for their places.
  return matched === text ? (text.match(WORDS) ?? []) : splitText(text, { pattern: WORDS }, matched)
}

/** What becomes of a delimiter, by the names in tokenizer.json. */
export type SplitBehavior = 'Isolated' | 'Removed' | 'MergedWithPrevious' | 'MergedWithNext' | 'Contiguous'

export interface SplitRule {
  /** A global expression that matches the delimiters. */
  pattern: RegExp
  /** @default 'Isolated' */
  behavior?: SplitBehavior | undefined
  /** Whether the delimiters are what the pattern does not match. */
  invert?: boolean | undefined
}

/** Whether a piece joins the previous one, given which of the two are delimiters. */
const joins: Partial<Record<SplitBehavior, (previous: boolean, current: boolean) => boolean>> = {
  MergedWithPrevious: (previous, current) => current && !previous,
  MergedWithNext: (previous, current) => previous && !current,
  Contiguous: (previous, current) => previous === current,
}

/** The pieces of a text, none of them empty. @param matched what the pattern sees in place of the text */
export function splitText(text: string, rule: SplitRule, matched: string = asUnicode16(text)): string[] {
  const { pattern, behavior = 'Isolated', invert = false } = rule
  const pieces: string[] = []
  let start = 0
  let wasDelimiter = false
  const add = (end: number, isDelimiter: boolean): void => {
    const piece = text.slice(start, end)
    if (pieces.length > 0 && joins[behavior]?.(wasDelimiter, isDelimiter)) pieces[pieces.length - 1] += piece
    else if (!isDelimiter || behavior !== 'Removed') pieces.push(piece)
    start = end
    wasDelimiter = isDelimiter
  }
  for (const match of matched.matchAll(pattern)) {
    if (match.index > start) add(match.index, invert)
    add(match.index + match[0].length, !invert)
  }
  if (start < text.length) add(text.length, invert)
  return pieces.filter(piece => piece !== '')
}

/** A part of a text that says who somebody is, or how to reach, charge or impersonate them. */
export interface Finding {
  /** A `DetailKind`, or the name of a user's pattern. */
  kind: string
  /** The kind that a `number` has the shape of, without passing its check. A site that keeps numbers still hides it, as that kind. */
  resembles?: string
  start: number
  end: number
}

export type Finder = (text: string) => Finding[]

/** A character that continues a word, for the flag `v`. In these scripts, no space sets a detail off from the text around it. */
export const IN_WORD = String.raw`[[\p{L}\p{N}]--[\p{scx=Han}\p{scx=Hira}\p{scx=Kana}\p{sc=Hang}\p{sc=Thai}]]`

/** A line break in JSON text, which must not be taken for the first letter of a word. */
export const ESCAPE = String.raw`\\[nrt]`

/**
 * Returns all non-empty matches. `matchAll` copies its pattern at each call, which takes longer than searching a row.
 * @param pattern an expression with the flag `g`
 */
export function matchesOf(pattern: RegExp, text: string, from = 0): RegExpExecArray[] {
  const matches: RegExpExecArray[] = []
  pattern.lastIndex = Math.max(0, from)
  for (let match = pattern.exec(text); match; match = pattern.exec(text)) {
    if (match[0] !== '') matches.push(match)
    else pattern.lastIndex += text.codePointAt(match.index)! > 0xffff ? 2 : 1
  }
  return matches
}

export const patternFinder =
  (kind: string, pattern: RegExp): Finder =>
  text =>
    matchesOf(pattern, text).map(({ 0: found, index }) => ({ kind, start: index, end: index + found.length }))

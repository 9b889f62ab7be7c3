/** Rust's `\w`, for use in a character class. */
export const WORD_CHARACTERS = String.raw`\p{Alphabetic}\p{M}\p{Nd}\p{Pc}\p{Join_Control}`

/** Matches Unicode white space. JavaScript's `\s` and `trim` differ: they include U+FEFF and lack U+0085. */
const SPACE = /\p{White_Space}/u

/** The end of the white space that begins at an index. */
export function afterSpaces(text: string, index: number): number {
  let end = index
  while (SPACE.test(text.charAt(end))) end++
  return end
}

/** The start of the white space that ends at an index. */
export function beforeSpaces(text: string, index: number, least = 0): number {
  let start = index
  while (start > least && SPACE.test(text.charAt(start - 1))) start--
  return start
}

/** A regular expression's source that matches this text. */
export const escaped = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|/]/g, '\\$&')

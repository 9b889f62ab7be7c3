import type { Finding } from '../../compute/data/personal/finding.ts'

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
export function halfWritten(text: string, findings: readonly Finding[]): number | undefined {
  const last = text.slice(-LONGEST).toLowerCase()
  const end = last.replace(/\ufffd+$/, '') // of a character that is half-written itself
  const known = findings.map(finding => text.slice(finding.start, finding.end).toLowerCase())
  const half = [...end.matchAll(WORD_STARTS)]
    .map(({ index }) => end.slice(index))
    .find(part => known.some(whole => whole.length > part.length && whole.startsWith(part)))
  return half === undefined ? undefined : text.length - (last.length - end.length) - half.length
}

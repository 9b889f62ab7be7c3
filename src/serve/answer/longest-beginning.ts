/** Returns the length of the longest end of a text that is the incomplete beginning of one of the strings. */
export function longestBeginning(text: string, strings: readonly string[]): number {
  const most = Math.min(text.length, Math.max(0, ...strings.map(({ length }) => length - 1)))
  for (let length = most; length > 0; length--) {
    const end = text.slice(-length)
    if (strings.some(string => string.startsWith(end))) return length
  }
  return 0
}

/** The longest chunk, in characters. It limits the memory, and a tokenizer's time for text without white space. */
const CHUNK = 64 * 1024

/**
 * A document's text in chunks, cut before white space that follows another character. GPT-2's encoding always begins a
 * new word there, so the chunks give the same tokens as the whole text. Text without white space is cut between
 * characters. The chunks depend on the text alone, not on how it was read, because they affect the positions of tokens
 * and so the partitions.
 */
export async function* textChunks(pieces: AsyncIterable<string> | Iterable<string>): AsyncGenerator<string> {
  let rest = ''
  for await (const piece of pieces) {
    rest += piece
    while (rest.length > CHUNK) {
      const border = lastBorder(rest)
      yield rest.slice(0, border)
      rest = rest.slice(border)
    }
  }
  if (rest !== '') yield rest
}

/** Length of the longest chunk after which the rest begins with white space, or at least with a whole character. */
function lastBorder(text: string): number {
  for (let at = CHUNK - 1; at > 0; at--) {
    if (isSpace(text.charCodeAt(at)) && !/\p{White_Space}/u.test(text[at - 1]!)) return at
  }
  return text.codePointAt(CHUNK - 1)! > 0xffff ? CHUNK - 1 : CHUNK
}

const isSpace = (code: number): boolean => code === 0x20 || (code >= 0x09 && code <= 0x0d)

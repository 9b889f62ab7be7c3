const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** The longest grapheme that is looked up whole, in bytes. Python's tokenizers looks up longer ones by character. */
const LONGEST_GRAPHEME = 5
/** No grapheme crosses the ends of these runs. They spare plain ASCII the segmenter, which is slow. */
const RUNS = /[ -~]?(?:[^ -~]+[ -~]?)+|[ -~]/g

/**
 * Returns a function that applies SentencePiece's table of replacements.
 * @param charsmap the table in base64: the length of a double-array trie (darts-clone), the trie, and the replacements,
 * each ended by a zero
 */
export function precompiled(charsmap: string): (text: string) => string {
  const table = Uint8Array.from(atob(charsmap), character => character.charCodeAt(0))
  const trie = new Uint32Array(table.buffer, 4, new DataView(table.buffer).getUint32(0, true) / 4)
  const replacements = table.subarray(4 + trie.byteLength)
  const lookUp = (key: string): string | undefined => {
    const bytes = encoder.encode(key)
    const start = bytes.length > LONGEST_GRAPHEME ? undefined : shortestPrefix(trie, bytes)
    return start === undefined
      ? undefined
      : decoder.decode(replacements.subarray(start, replacements.indexOf(0, start)))
  }
  const replace = (grapheme: string): string =>
    lookUp(grapheme) ?? Array.from(grapheme, character => lookUp(character) ?? character).join('')
  const ascii = Array.from({ length: 128 }, (_, code) => replace(String.fromCharCode(code)))
  const segmenter = new Intl.Segmenter('en')
  const replaceRun = (run: string): string =>
    run.length === 1
      ? (ascii[run.charCodeAt(0)] ?? replace(run))
      : Array.from(segmenter.segment(run), ({ segment }) => replace(segment)).join('')
  return text => text.replace(RUNS, replaceRun)
}

const offsetOf = (unit = 0): number => (unit >>> 10) << (unit & 0x200 ? 8 : 0)

/** The value of the shortest key with which the bytes begin. */
function shortestPrefix(trie: Uint32Array, bytes: Uint8Array): number | undefined {
  let node = offsetOf(trie[0])
  for (const byte of bytes) {
    const unit = trie[node ^ byte] ?? 0
    if (byte === 0 || (unit & 0x800000ff) !== byte) return undefined
    node ^= byte ^ offsetOf(unit)
    if (unit & 0x100) return trie[node]! & 0x7fffffff
  }
  return undefined
}

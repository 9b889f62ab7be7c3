export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be'

/** Binary formats whose first bytes may pass for text. */
const SIGNATURES = ['%PDF-', '\x89PNG', '\xff\xd8\xff', 'GIF87a', 'GIF89a', 'PK\x03\x04', '\xd0\xcf\x11\xe0']
/** Control characters are a tenth of compressed or random bytes, and next to none of a text. */
const MAX_CONTROL_SHARE = 0.02
/** The bytes that suffice to tell text from a binary file. */
const HEAD_BYTES = 4096

/** The remedy for every file that is refused for its encoding. */
export const SAVE_AS_UTF8 = 'save the file as UTF-8 (in Excel, "CSV UTF-8")'

/** UTF-16 without a byte order mark looks binary, because every other byte is zero. */
export const NOT_TEXT = `is a binary file, or its encoding is neither UTF-8 nor UTF-16 with a byte order mark: ${SAVE_AS_UTF8}`

export const startsWith = (bytes: Uint8Array, signature: string): boolean =>
  String.fromCharCode(...bytes.subarray(0, signature.length)) === signature

/** Returns the encoding that a file's byte order mark names, or else UTF-8; undefined for a binary file. */
export function encodingOf(head: Uint8Array): Encoding | undefined {
  const isTar = startsWith(head.subarray(257), 'ustar') && head[256] === 0
  if (isTar || SIGNATURES.some(signature => startsWith(head, signature))) return undefined
  const encoding = startsWith(head, '\xff\xfe') ? 'utf-16le' : startsWith(head, '\xfe\xff') ? 'utf-16be' : 'utf-8'
  const text = new TextDecoder(encoding).decode(head)
  let controls = 0
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code < 8 || (code > 13 && code < 32 && code !== 26 && code !== 27)) controls++
  }
  return controls > MAX_CONTROL_SHARE * text.length ? undefined : encoding
}

/** Decodes the pieces of one file in their order, without its byte order mark and with LF for CRLF and CR. */
export class StrictDecoder {
  /** Whether a line end has been rewritten so far. */
  hasReturns = false
  readonly #decoder: InstanceType<typeof TextDecoder>
  readonly #refuse: (problem: string) => Error
  #line = 1
  #hasBegun = false
  #endsInReturn = false

  /** @param refuse creates the error for bytes that are no text in this encoding */
  constructor(encoding: Encoding, refuse: (problem: string) => Error) {
    this.#decoder = new TextDecoder(encoding, { fatal: true })
    this.#refuse = refuse
  }

  /** Decodes the next piece. Call it without one at the end of the file, where a character may be incomplete. */
  decode(piece?: Uint8Array): string {
    const written = this.#asWritten(piece)
    if (written === '') return ''
    // Windows PowerShell appends UTF-16 to any file, and the zeros of that are valid UTF-8.
    const zeros = written.includes('\0') ? written.search(/(\0[^\0]){16}/) : -1
    if (zeros >= 0) throw this.#invalid(written.slice(0, zeros))
    const text = written.slice(this.#endsInReturn && written[0] === '\n' ? 1 : 0).replaceAll(/\r\n?/g, '\n')
    this.#endsInReturn = written.endsWith('\r')
    this.#hasBegun = true
    this.hasReturns ||= written.includes('\r')
    for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) this.#line++
    return text
  }

  #asWritten(piece: Uint8Array | undefined): string {
    try {
      return this.#decoder.decode(piece, { stream: piece !== undefined })
    } catch {
      // The error has no position, but a lenient decoder marks it. Marks at the start may be of a cut character.
      const marked = new TextDecoder(this.#decoder.encoding).decode(piece, { stream: true })
      throw this.#invalid(marked.slice(0, Math.max(0, marked.indexOf('\ufffd', this.#hasBegun ? 3 : 0))))
    }
  }

  /** @param before the text of the current piece up to the fault */
  #invalid(before: string): Error {
    const line = this.#line + before.split(/\r\n?|\n/).length - 1
    const encoding = this.#decoder.encoding.toUpperCase()
    return this.#refuse(`invalid ${encoding} in line ${line}, so it has another encoding: ${SAVE_AS_UTF8}`)
  }
}

/**
 * Decodes a small file, such as one of settings.
 * @throws Error for a binary file or another encoding; the caller's error names the file
 */
export function decodeWhole(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes.subarray(0, HEAD_BYTES))
  if (!encoding) throw new Error(`it ${NOT_TEXT}`)
  const decoder = new StrictDecoder(encoding, problem => new Error(problem))
  return decoder.decode(bytes) + decoder.decode()
}

import { invalidData } from './invalid-data.ts'

export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be'

/** Binary formats whose first bytes may pass for text. */
const SIGNATURES = ['%PDF-', '\x89PNG', '\xff\xd8\xff', 'GIF87a', 'GIF89a', 'PK\x03\x04', '\xd0\xcf\x11\xe0']
/** Control characters are a tenth of compressed or random bytes, and next to none of a text. */
const MAX_CONTROL_SHARE = 0.02

export const startsWith = (bytes: Uint8Array, signature: string): boolean =>
  String.fromCharCode(...bytes.subarray(0, signature.length)) === signature

/** The encoding of a file that starts with these bytes; undefined for a binary file. */
export function encodingOf(head: Uint8Array): Encoding | undefined {
  const isTar = startsWith(head.subarray(257), 'ustar') && head[256] === 0
  if (isTar || SIGNATURES.some(signature => startsWith(head, signature))) return undefined
  const encoding = utf16Of(head) ?? 'utf-8'
  const text = new TextDecoder(encoding).decode(head)
  let controls = 0
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code < 8 || (code > 13 && code < 32 && code !== 26 && code !== 27)) controls++
  }
  return controls > MAX_CONTROL_SHARE * text.length ? undefined : encoding
}

/** Recognises UTF-16 by its byte order mark, or else by the zero high bytes of Latin text. */
function utf16Of(head: Uint8Array): Encoding | undefined {
  if (startsWith(head, '\xff\xfe')) return 'utf-16le'
  if (startsWith(head, '\xfe\xff')) return 'utf-16be'
  const zeros = [0, 0]
  for (let i = 0; i < head.length; i++) if (head[i] === 0) zeros[i % 2]!++
  const most = 0.4 * head.length
  if (zeros[1]! > most) return 'utf-16le'
  return zeros[0]! > most ? 'utf-16be' : undefined
}

/**
 * Decodes a file, without its byte order mark and with LF for CRLF and CR.
 * @throws MurmurError `DATA_INVALID` with the offset of the first invalid byte
 */
export async function* decodeText(
  bytes: AsyncIterable<Uint8Array>,
  encoding: Encoding,
  path: string,
): AsyncGenerator<string> {
  const decoder = new TextDecoder(encoding, { fatal: true })
  let offset = 0
  let previous: Uint8Array = new Uint8Array(0)
  let endsInReturn = false
  const decode = (piece: Uint8Array, stream: boolean): string => {
    try {
      return decoder.decode(piece, { stream })
    } catch (cause) {
      const where =
        encoding === 'utf-8'
          ? `at byte offset ${offset + firstInvalid(previous, piece)}`
          : `after byte offset ${offset}`
      throw invalidData(
        { path },
        `invalid ${encoding.toUpperCase()} ${where}: save the file as UTF-8 (in Excel, "CSV UTF-8")`,
        cause,
      )
    }
  }
  for await (const piece of bytes) {
    const text = decode(piece, true)
    offset += piece.length
    previous = piece
    if (text === '') continue
    yield text.slice(endsInReturn && text[0] === '\n' ? 1 : 0).replaceAll(/\r\n?/g, '\n')
    endsInReturn = text.endsWith('\r')
  }
  decode(new Uint8Array(0), false)
}

/** Returns the first invalid byte's offset in `piece`, which is negative if the broken character starts before it. */
function firstInvalid(previous: Uint8Array, piece: Uint8Array): number {
  const carried = previous.subarray(
    Math.max(
      0,
      previous.findLastIndex(byte => (byte & 0xc0) !== 0x80),
    ),
  )
  const bytes = Uint8Array.from([...carried, ...piece])
  const repaired = new TextEncoder().encode(new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes))
  let at = repaired.findIndex((byte, i) => byte !== bytes[i])
  while ((repaired[at]! & 0xc0) === 0x80) at--
  return at - carried.length
}

/**
 * Decodes a small file, such as one of settings, as `decodeText` does.
 * @throws Error for a binary file or another encoding; the caller's error names the file
 */
export function decodeWhole(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes.subarray(0, 4096))
  if (!encoding) throw new Error('it is not text in UTF-8 or UTF-16')
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes).replaceAll(/\r\n?/g, '\n')
  } catch (cause) {
    const line = new TextDecoder(encoding).decode(bytes).split('\ufffd', 1)[0]!.split('\n').length
    throw new Error(`invalid ${encoding.toUpperCase()} in line ${line}: save the file as UTF-8`, { cause })
  }
}

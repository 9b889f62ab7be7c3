/** The length below which the call of `fill` costs more than it saves. */
const SHORT_BYTES = 1024

/**
 * Copies `source` to `target[at]` and on. Where either is shared memory, `set` and `Buffer.copy` move a word at a time, or a byte if the
 * two are not aligned alike, and take five times as long as `fill`.
 * @throws RangeError if it does not fit
 */
export function copyBytes(target: Uint8Array, at: number, source: Uint8Array): void {
  if (at < 0 || at + source.length > target.length) throw new RangeError(`Expected room for ${source.length} bytes`)
  if (source.length < SHORT_BYTES) target.set(source, at)
  else Buffer.from(target.buffer, target.byteOffset + at, source.length).fill(source)
}

/**
 * Allocates bytes that the caller must fill. Short ones share a buffer with others, because a buffer of their own costs
 * more than sending a small message.
 */
export function pooledBytes(length: number): Uint8Array {
  const { buffer, byteOffset } = Buffer.allocUnsafe(length)
  return new Uint8Array(buffer, byteOffset, length)
}

/** Encodes a text in UTF-8, into memory like that of `pooledBytes`. */
export function pooledText(text: string): Uint8Array {
  return Buffer.from(text)
}

/** Copies bytes into a new buffer that is not shared. */
export function unsharedCopy(source: Uint8Array): Uint8Array<ArrayBuffer> {
  const copy = new Uint8Array(Buffer.allocUnsafeSlow(source.length).buffer)
  copyBytes(copy, 0, source)
  return copy
}

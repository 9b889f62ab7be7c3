/**
 * Copies `source` to `target[at]` and on. Where either is shared memory, `set` and `Buffer.copy` move a word at a time, or a byte if the
 * two are not aligned alike, and take five times as long as `fill`.
 * @throws RangeError if it does not fit
 */
export function copyBytes(target: Uint8Array, at: number, source: Uint8Array): void {
  if (at < 0 || at + source.length > target.length) throw new RangeError(`Expected room for ${source.length} bytes`)
  if (source.length > 0) Buffer.from(target.buffer, target.byteOffset + at, source.length).fill(source)
}

/** Copies bytes into a new buffer that is not shared. */
export function unsharedCopy(source: Uint8Array): Uint8Array<ArrayBuffer> {
  const copy = new Uint8Array(Buffer.allocUnsafeSlow(source.length).buffer)
  copyBytes(copy, 0, source)
  return copy
}

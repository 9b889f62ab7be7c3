/** The memory of an array as bytes, without a copy. */
export function rawBytes(array: ArrayBufferView): Uint8Array {
  return new Uint8Array(array.buffer, array.byteOffset, array.byteLength)
}

/**
 * Frees bytes that have a buffer of their own, and leaves them empty. The next chunk of a transfer then gets memory that is in the cache, and no
 * garbage piles up.
 */
export function freeBytes(bytes: Uint8Array): void {
  ownBuffer(bytes)?.transfer(0)
}

/** Returns the buffer that holds just these bytes, unless it is shared or empty. */
export function ownBuffer({ buffer, length }: Uint8Array): ArrayBuffer | undefined {
  return length > 0 && buffer instanceof ArrayBuffer && buffer.byteLength === length ? buffer : undefined
}

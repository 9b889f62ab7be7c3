// In browsers, this file replaces core/bytes/copy-bytes.ts: see `browser` in package.json.

export function copyBytes(target: Uint8Array, at: number, source: Uint8Array): void {
  target.set(source, at)
}

export function pooledBytes(length: number): Uint8Array {
  return new Uint8Array(length)
}

export function pooledText(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

export function unsharedCopy(source: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(source)
}

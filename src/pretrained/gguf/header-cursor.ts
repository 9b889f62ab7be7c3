import type { MurmurError } from '../../core/errors.ts'
import { invalidModel } from '../invalid-model.ts'

export type GgufValue = number | boolean | string | readonly (number | boolean | string)[]

/** Thrown when the bytes read so far end before the header does. */
export class HeaderIncomplete extends Error {}

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** Reads the numbers and strings of a GGUF header, one after the other. */
export class Cursor {
  readonly #bytes: Uint8Array
  readonly #path: string
  readonly view: DataView
  position = 0

  constructor(bytes: Uint8Array, path: string) {
    this.#bytes = bytes
    this.#path = path
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  /** Passes over `length` bytes, and returns where they begin. */
  take(length: number): number {
    const begin = this.position
    if (length > this.#bytes.length - begin) throw new HeaderIncomplete()
    this.position += length
    return begin
  }

  /** Returns the bytes that were read from `begin` on. */
  since(begin: number): Uint8Array {
    return this.#bytes.subarray(begin, this.position)
  }

  uint32(): number {
    return this.view.getUint32(this.take(4), true)
  }

  uint64(): number {
    return Number(this.view.getBigUint64(this.take(8), true))
  }

  string(): string {
    return this.text(this.uint64())
  }

  text(length: number): string {
    const begin = this.take(length)
    return decoder.decode(this.#bytes.subarray(begin, begin + length))
  }

  invalid(problem: string): MurmurError {
    return invalidModel(this.#path, problem)
  }
}

const ARRAY = 9

/** The readers of single values, by the GGUF numbers of their types. */
const readers: Readonly<Record<number, (from: Cursor) => number | boolean | string>> = {
  0: from => from.view.getUint8(from.take(1)),
  1: from => from.view.getInt8(from.take(1)),
  2: from => from.view.getUint16(from.take(2), true),
  3: from => from.view.getInt16(from.take(2), true),
  4: from => from.uint32(),
  5: from => from.view.getInt32(from.take(4), true),
  6: from => from.view.getFloat32(from.take(4), true),
  7: from => from.view.getUint8(from.take(1)) !== 0,
  8: from => from.string(),
  10: from => from.uint64(),
  11: from => Number(from.view.getBigInt64(from.take(8), true)),
  12: from => from.view.getFloat64(from.take(8), true),
}

export function readValue(from: Cursor, type: number): GgufValue {
  if (type !== ARRAY) return readerOf(from, type)(from)
  const read = readerOf(from, from.uint32())
  const values: (number | boolean | string)[] = []
  for (let left = from.uint64(); left > 0; left--) values.push(read(from))
  return values
}

function readerOf(from: Cursor, type: number): (from: Cursor) => number | boolean | string {
  const read = readers[type]
  if (read) return read
  throw from.invalid(`expected metadata of a known type, found type ${type}: the file is altered`)
}

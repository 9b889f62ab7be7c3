import type { GgufValue } from './header-cursor.ts'

/** A value with the type that readers expect for its key. */
interface TypedValue {
  type: 'uint32' | 'int32' | 'float32' | 'boolean' | 'string'
  value: GgufValue
}

/** Metadata to write into a GGUF header, by key. */
export type StoredValues = Readonly<Record<string, TypedValue>>

export const prefixed = (prefix: string, values: StoredValues): StoredValues =>
  Object.fromEntries(Object.entries(values).map(([key, value]) => [prefix + key, value]))

/** Drops the types from metadata, which gives it the form in which a header is read. */
export const valuesOf = (values: StoredValues): ReadonlyMap<string, GgufValue> =>
  new Map(Object.entries(values).map(([key, { value }]) => [key, value]))

/** A tensor as a GGUF header lists it. */
export interface DescribedTensor {
  name: string
  /** The shape, with rows first. */
  shape: readonly number[]
  /** The GGUF number of the tensor's format. */
  type: number
  bytes: number
}

const ARRAY = 9

/** A header has a value for every token, so the bytes come from Node's pool of small buffers. */
const fixed = (length: number, write: (bytes: Buffer) => void): Uint8Array => {
  const bytes = Buffer.allocUnsafe(length)
  write(bytes)
  return bytes
}

const uint32 = (value: number) => fixed(4, bytes => bytes.writeUInt32LE(value >>> 0))
const uint64 = (value: number) => fixed(8, bytes => bytes.writeBigUInt64LE(BigInt(value)))

function text(value: string): Uint8Array {
  const bytes = Buffer.allocUnsafe(8 + Buffer.byteLength(value))
  bytes.writeBigUInt64LE(BigInt(bytes.length - 8))
  bytes.write(value, 8)
  return bytes
}

/** For each type of value, its GGUF number and the function that encodes it. */
const types = {
  uint32: { number: 4, bytes: uint32 },
  int32: { number: 5, bytes: (value: number) => fixed(4, bytes => bytes.writeInt32LE(value | 0)) },
  float32: { number: 6, bytes: (value: number) => fixed(4, bytes => bytes.writeFloatLE(value)) },
  boolean: { number: 7, bytes: (value: boolean) => Uint8Array.of(Number(value)) },
  string: { number: 8, bytes: text },
}

function valueBytes({ type, value }: TypedValue): Uint8Array[] {
  const { number, bytes } = types[type] as { number: number; bytes: (value: unknown) => Uint8Array }
  if (!Array.isArray(value)) return [uint32(number), bytes(value)]
  return [uint32(ARRAY), uint32(number), uint64(value.length), ...value.map(bytes)]
}

const ALIGNMENT = 32

/** Returns the zeros that follow so many bytes, up to where the next tensor may begin. */
export const padding = (bytes: number): Uint8Array => new Uint8Array(-bytes & (ALIGNMENT - 1))

/** Encodes the header of a GGUF file, for tensors that follow each other with `padding`. */
export function encodeGgufHeader(metadata: StoredValues, tensors: readonly DescribedTensor[]): Uint8Array {
  const values = Object.entries(metadata)
  let offset = 0
  const places = tensors.flatMap(({ name, shape, type, bytes }) => {
    const place = [text(name), uint32(shape.length), ...shape.toReversed().map(uint64), uint32(type), uint64(offset)]
    offset += bytes + padding(bytes).length
    return place
  })
  const counts = [uint32(3), uint64(tensors.length), uint64(values.length)]
  const described = values.flatMap(([key, value]) => [text(key), ...valueBytes(value)])
  const header = Buffer.concat([Buffer.from('GGUF'), ...counts, ...described, ...places])
  return Buffer.concat([header, padding(header.length)])
}

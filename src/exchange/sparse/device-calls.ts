import * as z from 'zod'
import { copyBytes, unsharedCopy } from '../../core/bytes/copy-bytes.ts'
import { freeBytes, rawBytes } from '../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import { handOver } from '../../core/threads/thread-values.ts'
import type { SparseCall } from '../../core/vectors/parameters.ts'

// The form of the calls between `DeviceWork` and python/src/murmur_mesh/_tensors/sparse/. The bytes of a call or an
// answer are named arrays, and its `arrays` field gives each one's type, first byte and length.

type Sendable = Float32Array | Int32Array

/** An array's first byte is a multiple of this, so that the other side can use it in place. */
const ALIGNMENT = 16

const typeOf = (array: Sendable): string => (array instanceof Float32Array ? 'float32' : 'int32')

/**
 * Builds a call, whose bytes serve only once. One that has just a vector in shared memory holds no copy of it.
 * @param words the length of a further array, `entries`, which the caller fills in place
 */
export function callOf(
  fields: SparseCall['fields'],
  arrays: Record<string, Sendable | undefined>,
  words?: number,
): SparseCall & { entries: Uint16Array } {
  const given = Object.entries(arrays).flatMap(([name, array]) => (array ? [{ name, array, at: 0 }] : []))
  let length = 0
  for (const each of given) {
    each.at = length
    length += ALIGNMENT * Math.ceil(each.array.byteLength / ALIGNMENT)
  }
  const isSingle = given.length === 1 && words === undefined && !(given[0]!.array.buffer instanceof ArrayBuffer)
  const bytes = isSingle ? rawBytes(given[0]!.array) : new Uint8Array(length + 2 * (words ?? 0))
  if (!isSingle) for (const { array, at } of given) copyBytes(bytes, at, rawBytes(array))
  const table = Object.fromEntries(given.map(({ name, array, at }) => [name, [typeOf(array), at, array.length]]))
  // PyTorch has no arithmetic on unsigned 16-bit integers, so it gets their bits as signed ones.
  if (words !== undefined) table.entries = ['int16', length, words]
  const entries = words ? new Uint16Array(bytes.buffer, length, words) : new Uint16Array()
  return { fields: { ...fields, arrays: table }, bytes: handOver(bytes), entries }
}

const fieldsSchema = z.object({
  arrays: z.record(z.string(), z.tuple([z.string(), z.int().min(0), z.int().min(0)])).default({}),
  /** The milliseconds for which the call has kept the trainer from its steps. */
  ms: z.number().min(0).default(0),
  /** The type of the device, if the trainer takes the work on. */
  device: z.string().optional(),
  error: z.string().optional(),
})

interface ArrayType<Values> {
  new (buffer: ArrayBufferLike, byteOffset: number, length: number): Values
  BYTES_PER_ELEMENT: number
}

/** The trainer's answer to a call. */
export class Answer {
  readonly fields: z.output<typeof fieldsSchema>
  readonly #bytes: Uint8Array

  /** @throws MurmurError `MESSAGE_INVALID`, or `TRAINER_FAILED` if the trainer could not do the call */
  constructor({ fields, bytes }: SparseCall) {
    const parsed = fieldsSchema.safeParse(fields)
    if (!parsed.success) throw invalid(z.prettifyError(parsed.error))
    if (parsed.data.error) throw new MurmurError({ code: 'TRAINER_FAILED', message: parsed.data.error })
    this.fields = parsed.data
    this.#bytes = bytes.byteOffset % 4 === 0 ? bytes : unsharedCopy(bytes)
  }

  /** Frees the arrays now. Left to the garbage collector, they would set off a full collection every few steps. */
  free(): void {
    freeBytes(this.#bytes)
  }

  has(name: string): boolean {
    return name in this.fields.arrays
  }

  /** Returns an array in place. @throws MurmurError `MESSAGE_INVALID` unless it has this length */
  array<Values>(name: string, type: ArrayType<Values>, length: number): Values {
    const [, at = 0, given = 0] = this.fields.arrays[name] ?? []
    const size = type.BYTES_PER_ELEMENT
    if (given !== length || at % size !== 0 || at + length * size > this.#bytes.length)
      throw invalid(`expected ${length} values of ${name}`)
    return new type(this.#bytes.buffer, this.#bytes.byteOffset + at, length)
  }
}

const invalid = (problem: string): MurmurError =>
  new MurmurError({ code: 'MESSAGE_INVALID', message: `The trainer gave an invalid answer for sparse: ${problem}` })

import { ownBuffer } from '../bytes/raw-bytes.ts'
import type { Arena } from '../vectors/arena.ts'

type Key = string | number

/**
 * Something that cloning would lose or damage, and the keys that lead to it. A vector without a buffer lies in the
 * arena, which the other thread must recognise to run SIMD loops on it. Other shared vectors need a reference because
 * a cloned view retains only 32 bits of its offset and length, too few beyond 4 GiB.
 */
type Reference =
  | [kind: 'signal', ...path: Key[]]
  | [kind: 'listener', index: number, ...path: Key[]]
  | [kind: 'vector', buffer: SharedArrayBuffer | null, byteOffset: number, length: number, ...path: Key[]]

/**
 * Arguments or a result on their way to another thread. The references stand apart, so that no data can pose as one.
 * Tuples clone faster than objects.
 */
export type Packed = [values: unknown[], ...references: Reference[]]

export type Listener = (...args: unknown[]) => void

const handedOver = new WeakSet<Uint8Array>()

/**
 * Marks bytes that their owner needs no more once they are sent. If they have a buffer of their own, it then moves to
 * the other thread, where a clone would cost a copy and leave garbage.
 */
export function handOver(bytes: Uint8Array): Uint8Array {
  handedOver.add(bytes)
  return bytes
}

/** Finds references among the values and in their fields at any depth, but not in arrays, which may be long. */
export function pack(values: readonly unknown[], arena: Arena | undefined) {
  const packed: Packed = [[]]
  const signals: AbortSignal[] = []
  const listeners: Listener[] = []
  const moved: ArrayBuffer[] = []
  const strip = (value: unknown, ...path: Key[]): unknown => {
    const found = packed.length
    if (typeof value === 'function') packed.push(['listener', listeners.push(value as Listener) - 1, ...path])
    else if (typeof value !== 'object') return value
    else if (value instanceof AbortSignal) {
      signals.push(value)
      packed.push(['signal', ...path])
    } else if (value instanceof Float32Array && !(value.buffer instanceof ArrayBuffer)) {
      const vector = value as Float32Array<SharedArrayBuffer>
      const isInArena = arena && arena.locate(vector) !== vector
      packed.push(['vector', isInArena ? null : vector.buffer, vector.byteOffset, vector.length, ...path])
    } else if (value instanceof Uint8Array) {
      const buffer = handedOver.has(value) && ownBuffer(value)
      if (buffer) moved.push(buffer)
      return value
    } else if (Object.prototype.toString.call(value) !== '[object Object]') return value
    else {
      const fields = Object.entries(value!).map(([key, field]) => [key, strip(field, ...path, key)])
      return packed.length === found ? value : Object.fromEntries(fields)
    }
    return undefined
  }
  packed[0] = values.map((value, i) => strip(value, i))
  return { packed, signals, listeners, moved }
}

/** @param call makes the stand-ins for the caller's signals and listeners */
export function unpack(
  [values, ...references]: Packed,
  arena: Arena | undefined,
  call?: { signal(): AbortSignal; listener(index: number): Listener },
): unknown[] {
  const put = (path: Key[], value: unknown): void => {
    const key = path.pop()!
    const holder = path.reduce<object>((outer, inner) => Reflect.get(outer, inner), values)
    Reflect.set(holder, key, value)
  }
  for (const reference of references) {
    if (reference[0] === 'signal') put(reference.slice(1), call?.signal())
    else if (reference[0] === 'listener') put(reference.slice(2), call?.listener(reference[1]))
    else {
      const [, buffer, byteOffset, length, ...path] = reference
      put(path, buffer ? new Float32Array(buffer, byteOffset, length) : arena!.at({ byteOffset, length }))
    }
  }
  return values
}

import type { MurmurError } from '../../core/errors.ts'
import { invalidCheckpoint, type TensorDtype } from './safetensors.ts'
import type { FiledTensor } from './weight-files.ts'

export const notFinite = ({ file, name }: FiledTensor): MurmurError =>
  invalidCheckpoint(file, `tensor ${name} has values that are not finite`)

/** The bits of the exponents and of the signs in a word of 32 bits, which holds one value or two. */
const WORDS: Partial<Record<TensorDtype, { exponents: number; signs: number }>> = {
  F32: { exponents: 0x7f80_0000, signs: 0x8000_0000 },
  F16: { exponents: 0x7c00_7c00, signs: 0x8000_8000 },
  BF16: { exponents: 0x7f80_7f80, signs: 0x8000_8000 },
}

/**
 * Refuses infinite values and NaN in some stored bytes of a tensor of floats, without decoding them.
 * @param bytes whole values, which begin at a multiple of 4 in their buffer
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export function requireFiniteBytes(tensor: FiledTensor, bytes: Uint8Array): void {
  const { exponents, signs } = WORDS[tensor.dtype]!
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, Math.floor(bytes.length / 4))
  const last = new Int32Array(1)
  new Uint8Array(last.buffer).set(bytes.subarray(words.byteLength))
  if ((carries(words, exponents) | carries(last, exponents)) & signs) throw notFinite(tensor)
}

/** Adds one to every exponent. Only that of a value which is not finite is all ones, and carries into the sign's bit. */
function carries(words: Int32Array, exponents: number): number {
  const mask = exponents | 0
  const ones = mask & ~(mask << 1)
  let found = 0
  const length = words.length | 0
  let i = 0
  // The plain loop took as long as hashing the base, which delays a run's first step.
  for (; i + 4 <= length; i += 4)
    found |=
      ((words[i]! & mask) + ones) |
      ((words[i + 1]! & mask) + ones) |
      ((words[i + 2]! & mask) + ones) |
      ((words[i + 3]! & mask) + ones)
  for (; i < length; i++) found |= (words[i]! & mask) + ones
  return found
}

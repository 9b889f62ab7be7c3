import { type CodedChunk, entriesOf } from './update.ts'

// What a site has not published yet, in bfloat16: the upper half of a float32. It decays by more than rounding loses.

const HALF = 0x8000

const bitsOf = ({ buffer, byteOffset, length }: Float32Array): Int32Array => new Int32Array(buffer, byteOffset, length)

export function widen(unsent: Uint16Array, into: Float32Array): void {
  const bits = bitsOf(into)
  for (let i = 0; i < bits.length; i++) bits[i] = unsent[i]! << 16
}

export function narrow(values: Float32Array, unsent: Uint16Array): void {
  const bits = bitsOf(values)
  for (let i = 0; i < bits.length; i++) unsent[i] = (bits[i]! + HALF) >> 16
}

/**
 * Where another site has moved a value the way that this one still means to, that much is done. Sites that agree would otherwise overshoot
 * one after the other: docs/decisions/sparse-updates.md.
 */
export function discount(unsent: Uint16Array, chunk: CodedChunk): void {
  const [places, changes] = entriesOf(chunk)
  const [halves, bits] = [unsent.subarray(chunk.start), bitsOf(changes)]
  for (let i = 0; i < places.length; i++) {
    const change = changes[i]!
    bits[i] = halves[places[i]!]! << 16
    const owed = changes[i]!
    // Clamps `owed - change` between 0 and `owed`. Branches would be mispredicted half of the time.
    const centred = owed / 2 - change
    const radius = Math.abs(owed / 2)
    changes[i] = (owed + Math.abs(centred + radius) - Math.abs(centred - radius)) / 2
    halves[places[i]!] = (bits[i]! + HALF) >> 16
  }
}

import { copyBytes } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Loops } from '../../core/simd/loops.ts'
import { createArena, simdFor } from '../../core/vectors/arena.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import { StoredRows } from './row-order.ts'
import { formatOf, type StoredTensor, storedBytes } from './stored-tensor.ts'

/** Roughly how many values are converted at a time, so that they stay in the processor's cache. */
const CHUNK = 1 << 14

/**
 * SIMD decoders by format. They are several times as fast as `BlockFormat.decode`, with the same bits. That matters
 * because training converts each weight twice in a pass.
 */
const simdDecoders: Readonly<
  Record<string, (loops: Loops, ...at: [bytes: number, into: number, count: number]) => void>
> = {
  F32: (loops, bytes, into, count) => loops.copy(into, bytes, count),
  F16: (loops, ...at) => loops.expandHalves(...at, false),
  BF16: (loops, ...at) => loops.expandHalves(...at, true),
  Q8_0: (loops, ...at) => loops.expandBytes(...at),
  Q4_0: (loops, ...at) => loops.expandNibbles(...at, false, false),
  Q4_1: (loops, ...at) => loops.expandNibbles(...at, false, true),
  Q5_0: (loops, ...at) => loops.expandNibbles(...at, true, false),
  Q5_1: (loops, ...at) => loops.expandNibbles(...at, true, true),
  Q4_K: (loops, ...at) => loops.expandNibbleGroups(...at, false),
  Q5_K: (loops, ...at) => loops.expandNibbleGroups(...at, true),
  Q6_K: (loops, ...at) => loops.expandSixBitGroups(...at),
}

/** Converts stored tensors to float32. */
export class Dequantizer {
  readonly #values: Float32Array
  readonly #bytes: Uint8Array

  constructor(longestRow: number) {
    const arena = createArena()
    this.#values = arena.floats(CHUNK + longestRow)
    this.#bytes = rawBytes(arena.floats(CHUNK + longestRow))
  }

  /**
   * Converts a tensor's bytes to float32, in the model's order of rows.
   * @param bytes the bytes of the whole tensor, or of some rows if the file has them in the model's order
   * @throws MurmurError `CHECKPOINT_INVALID` if a value is not finite
   */
  expand(tensor: StoredTensor, bytes: Uint8Array, into: Float32Array): void {
    const rows = new StoredRows(tensor.order, tensor.shape, into)
    const step = rows.columns * Math.ceil(CHUNK / rows.columns)
    for (let at = 0; at < into.length; at += step) {
      const values = this.#values.subarray(0, Math.min(step, into.length - at))
      this.#decode(tensor, bytes.subarray(storedBytes(tensor, at), storedBytes(tensor, at + values.length)), values)
      if (!allFinite(values)) {
        const message = `The model ${tensor.path} cannot be used: the tensor at byte ${tensor.offset} has values that are not finite`
        throw new MurmurError({ code: 'CHECKPOINT_INVALID', message, details: { path: tensor.path } })
      }
      if (tensor.order.kind === 'same') copyBytes(rawBytes(into.subarray(at)), 0, rawBytes(values))
      else rows.set(at / rows.columns, values)
    }
  }

  #decode(tensor: StoredTensor, bytes: Uint8Array, into: Float32Array): void {
    const [simd, decode] = [simdFor(0, this.#bytes, into), simdDecoders[tensor.format]]
    if (simd && decode) {
      copyBytes(this.#bytes, 0, bytes)
      decode(simd.loops, this.#bytes.byteOffset, into.byteOffset, into.length)
    } else formatOf(tensor).decode!(new DataView(bytes.buffer, bytes.byteOffset, bytes.length), into)
  }
}

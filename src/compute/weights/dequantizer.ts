import { createArena } from '../../core/arena.ts'
import { copyBytes } from '../../core/copy-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import { rawBytes } from '../../core/raw-bytes.ts'
import { allFinite } from '../../core/vector.ts'
import { StoredRows } from './row-order.ts'
import { formatOf, type StoredTensor, storedBytes } from './stored-tensor.ts'

/** Values converted at a time, about: they stay in the processor's cache. */
const CHUNK = 1 << 14

/** Converts stored tensors to float32. */
export class Dequantizer {
  readonly #values: Float32Array

  constructor(longestRow: number) {
    const arena = createArena()
    this.#values = arena.floats(CHUNK + longestRow)
  }

  /**
   * @param bytes of the whole tensor, or of some rows if the file keeps their order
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
    formatOf(tensor).decode!(new DataView(bytes.buffer, bytes.byteOffset, bytes.length), into)
  }
}

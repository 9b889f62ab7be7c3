import { addScaled, triad } from '../../core/vectors/vector.ts'
import type { WireFormat } from './wire-format.ts'

type Code<Result> = (format: WireFormat, values: Float32Array, into: Float32Array) => Result

/**
 * Sends what a lossy encoding leaves out of one averaging round with the next: u = x + e, c = C(u), e <- u - c (Seide
 * et al. 2014, Interspeech; Karimireddy et al. 2019, arXiv:1901.09847). What was sent and the residual e add up to what
 * was given, so a biased encoding loses nothing for good.
 */
export interface ErrorFeedback {
  /** Begins an averaging round, or begins it again: what was encoded since the last `commit` does not count. */
  begin(): void
  /**
   * Turns `values`, which stand at `offset` of the whole vector, into what their receivers decode. An averaging round
   * must encode every value of the vector exactly once, or none.
   * @param code the function that does the same without feedback: `encodeOnce` or `decodeAsReceived`
   * @throws MurmurError `VALUES_INVALID`
   */
  encode<Result>(code: Code<Result>, format: WireFormat, values: Float32Array, offset?: number): Result
  /** Adopts the new residual. Call it once the averaging round has succeeded. */
  commit(): void
}

/** Creates error feedback, which allocates two vectors: the residual, and the one that `commit` will adopt. */
export function errorFeedback(allocate: () => Float32Array): ErrorFeedback {
  let residual = allocate()
  let next = allocate()
  let isEncoded = false
  return {
    begin() {
      isEncoded = false
    },
    encode(code, format, values, offset = 0) {
      isEncoded = true
      const left = next.subarray(offset, offset + values.length)
      triad(left, values, residual.subarray(offset), 1)
      const result = code(format, left, values)
      addScaled(left, values, -1)
      return result
    },
    commit() {
      if (isEncoded) [residual, next] = [next, residual]
      isEncoded = false
    },
  }
}

import type { Clock } from '../../core/time/clock.ts'
import { copyLong, type LongVector } from '../../core/vectors/long-vector.ts'

/** The longest wait for a mean that another site has already, and the time between two checks, in milliseconds. */
const MS = { most: 15_000, look: 100 }

/** The last mean of a secure run's parameters, which all sites hold bit for bit, and so can score. */
export class CommonMean {
  /** The mean's parameters, which are replaced as a whole and never changed. Undefined until the first mean. */
  values: Float32Array | undefined
  /** The number of the averaging round that gave the mean. */
  generation = 0

  /** Takes `values` as the new mean, without a copy. The caller must not change them afterwards. */
  set(values: Float32Array, generation: number): void {
    this.values = values
    this.generation = generation
  }

  /**
   * Copies the mean of this generation or a later one, whose averaging round may still be under way. @returns undefined
   * without a mean
   */
  async copy(
    into: LongVector,
    { generation = 0 },
    clock: Clock,
    signal: AbortSignal,
  ): Promise<{ generation: number } | undefined> {
    for (const end = clock.now() + MS.most; this.generation < generation && clock.now() < end; )
      await clock.sleep(MS.look, signal)
    if (!this.values) return undefined
    const copied = { generation: this.generation }
    await copyLong(into, this.values)
    return copied
  }
}

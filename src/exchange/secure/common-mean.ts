import type { Clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import type { LongVector } from '../../core/long-vector.ts'
import { copyLong } from '../../core/long-vector.ts'
import type { Stamp } from '../../core/parameters.ts'
import { fingerprint } from '../rounds/fingerprint.ts'

/** The longest wait for a mean that another site has already, and the time between two checks, in milliseconds. */
const MS = { most: 15_000, look: 100 }

/** The last mean of a secure run, or its starting model: the only parameters that a site shows to anybody. */
export class CommonMean {
  /**
   * The mean's parameters, which are replaced as a whole and never changed. Undefined at a site that resumed from
   * parameters of its own, until its first averaging round.
   */
  values: Float32Array | undefined
  fingerprint = 0
  /** The number of secure sums that led to the mean, as far as this site knows. */
  generation = 0
  /** This site's step when it got the mean. */
  step = 0

  get isEmpty(): boolean {
    return this.values === undefined
  }

  /** Takes `values` as the new mean, without a copy. The caller must not change them afterwards. */
  set(values: Float32Array, { generation, step }: { generation: number; step: number }): void {
    this.values = values
    this.fingerprint = fingerprint(values)
    this.generation = generation
    this.step = step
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

  /**
   * Copies a range of the mean, as `ParameterHost.snapshot` copies parameters. @throws MurmurError `STATE_UNAVAILABLE`
   */
  async snapshot(offset: number, into: Float32Array): Promise<Stamp> {
    if (!this.values) throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: 'This site holds no common mean' })
    into.set(this.values.subarray(offset, offset + into.length))
    return { step: this.step }
  }
}

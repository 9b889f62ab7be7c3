import type { Clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import type { LongVector } from '../../core/long-vector.ts'
import { copyLong } from '../../core/long-vector.ts'
import type { Stamp } from '../../core/parameters.ts'
import { fingerprint } from '../rounds/fingerprint.ts'

/** Milliseconds for which a site waits for a mean that another has already, and between two looks. */
const MS = { most: 15_000, look: 100 }

/** The last mean of a secure run, or its starting model: the only parameters that a site shows to anybody. */
export class CommonMean {
  /** Replaced as a whole, never changed. Undefined at a site that resumed from parameters of its own, until its first round. */
  values: Float32Array | undefined
  fingerprint = 0
  /** Secure sums that led to it, as far as this site knows. */
  generation = 0
  /** This site's step when it got them. */
  step = 0

  get isEmpty(): boolean {
    return this.values === undefined
  }

  /** Keeps `values` without a copy. */
  set(values: Float32Array, { generation, step }: { generation: number; step: number }): void {
    this.values = values
    this.fingerprint = fingerprint(values)
    this.generation = generation
    this.step = step
  }

  /** Copies the mean of this generation or a later one, whose round may still be under way. @returns undefined without a mean */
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

  /** As `ParameterHost.snapshot`. @throws MurmurError `STATE_UNAVAILABLE` */
  async snapshot(offset: number, into: Float32Array): Promise<Stamp> {
    if (!this.values) throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: 'This site holds no common mean' })
    into.set(this.values.subarray(offset, offset + into.length))
    return { step: this.step }
  }
}

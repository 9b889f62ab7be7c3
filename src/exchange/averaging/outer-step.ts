import type { Shard } from '../../core/model/layout.ts'
import type { Allocate, Mixing } from './synchronous.ts'

/** What an outer optimizer carries from one averaging round to the next. */
export interface OuterState {
  /** The parameters after the last outer step. */
  phi: Float32Array
  /** The outer momentum; 0 at first. */
  velocity: Float32Array
}

/** Computes the next outer state from the last one and the mean of the parameters that were trained meanwhile. */
export type OuterRule = (last: Readonly<OuterState>, mean: Float32Array, next: OuterState) => void

/** An outer step that can be tried again: `step` makes phi of the mean, `commit` remembers that it was made. */
export interface OuterStep extends Required<Pick<Mixing, 'begin' | 'commit'>>, NonNullable<Mixing['outer']> {
  /** Spare vectors, which the caller may use until the next `step`. */
  readonly spare: OuterState
  step(mean: Float32Array): void
  /** Begins anew at `mean`, without momentum. Call it in place of `step`. */
  restart(mean: Float32Array): void
}

/**
 * Creates an outer step, which holds phi and velocity twice each. Batch statistics simply take the mean, since momentum
 * could make a variance negative.
 */
export function outerStep(allocate: Allocate, rule: OuterRule, shards: readonly Shard[]): OuterStep {
  const ordered = shards.toSorted((a, b) => a.offset - b.offset)
  const last = { phi: allocate(), velocity: allocate(), age: 0 }
  const next = { phi: allocate(), velocity: allocate() }
  return {
    state: last,
    spare: next,
    resume({ phi, velocity, age }, isExact) {
      if (phi.length !== last.phi.length) return // it hosts other shards now
      if (isExact) last.phi.set(phi)
      last.velocity.set(velocity)
      last.age = age
    },
    begin: values => last.phi.set(values),
    step(mean) {
      rule(last, mean, next)
      let at = 0
      for (const { length, statistics = [] } of ordered) {
        for (const [start, end] of statistics) next.phi.set(mean.subarray(at + start, at + end), at + start)
        at += length
      }
      mean.set(next.phi)
    },
    restart(mean) {
      next.phi.set(mean)
      next.velocity.fill(0)
    },
    commit() {
      last.age++
      last.phi.set(next.phi)
      last.velocity.set(next.velocity)
    },
  }
}

import { sum } from 'd3-array'
import type { Experiment, Settings } from './specification/experiment.ts'

/** Peers' steps, or rounds of mixing: cells of one experiment take time in proportion to it. */
export function workOf({ peers, run, mixing, compute }: Settings): number {
  if (mixing) return peers * mixing.rounds
  if (run.time !== undefined) return peers * Math.ceil((1000 * run.time) / ('base' in compute ? compute.base : 100))
  return run.steps === undefined ? stepsFor(run) : peers * run.steps
}

/** Steps of all peers that spend a run's tokens. */
function stepsFor({ tokens = 0, batch, model }: Settings['run']): number {
  return Math.ceil(tokens / (batch * ('context' in model ? model.context : 1)))
}

/** Cells of all treatments with their tuning, in the unit of `workOf`. */
export function totalWork({ treatments, seeds }: Pick<Experiment, 'treatments' | 'seeds'>): number {
  return sum(treatments, ({ candidates }) => workOf(candidates[0]!) * cellsOf(candidates, seeds))
}

function cellsOf(candidates: readonly Settings[], seeds: readonly number[]): number {
  return seeds.length + (candidates.length > 1 ? candidates.length : 0)
}

/** Milliseconds of a peer's round of mixing. */
const MIXING_MS = 0.002
/** The milliseconds of a million of the multiplications below, on one core of an AMD EPYC. */
const MILLION_MS = 0.5

/**
 * What a step takes besides a multiplication of every token with every parameter, in such multiplications: they explain the times of
 * models with 8 thousand to 800 thousand parameters to within a third, and that of a mixture, which uses a part of its own, to a half.
 */
const OVERHEAD = { step: 6_000_000, token: 12_000 }

/** Estimates the processor seconds of all cells in virtual time, from the sizes of their models. */
export function estimateSeconds({ treatments, seeds }: Pick<Experiment, 'treatments' | 'seeds'>): number {
  return sum(treatments, ({ candidates }) => {
    const settings = candidates[0]!
    const ms = settings.mixing ? MIXING_MS : (MILLION_MS * stepSize(settings.run)) / 1e6
    return (ms * workOf(settings) * cellsOf(candidates, seeds)) / 1000
  })
}

/** What a peer computes in a step, in multiplications of a token with a parameter. */
function stepSize({ model, batch }: Settings['run']): number {
  if (!('layers' in model)) return OVERHEAD.step
  const { layers, width, context } = model
  // A block has about twelve square matrices, and the embedding a row for each byte.
  return OVERHEAD.step + batch * context * (OVERHEAD.token + 12 * layers * width ** 2 + 256 * width)
}

import { sum } from 'd3-array'
import { systemClock } from '../core/clock.ts'
import { layoutParameters } from '../core/layout.ts'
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
/** The numbers of peers and steps in the small cell that is measured. */
const SMALL = { peers: 4, steps: 32 }

/**
 * What a step takes besides a multiplication of every token with every parameter, in such multiplications: they explain the times of
 * models with 8 thousand to 800 thousand parameters to within a third, and that of a mixture, which uses a part of its own, to a half.
 */
const OVERHEAD = { step: 6_000_000, token: 12_000 }

/** Estimates how long experiments on text take on this machine. Measures one model and derives the others from their sizes. */
export class DurationEstimate {
  /** Milliseconds of a peer's step for each unit of `stepSize`. */
  #pace: Promise<number> | undefined

  /**
   * Seconds for all cells in virtual time, with `parallel` at a time.
   * @throws MurmurError if the data or the model cannot be opened; the signal's reason
   */
  async seconds(
    { treatments, seeds }: Pick<Experiment, 'treatments' | 'seeds'>,
    parallel: number,
    signal?: AbortSignal,
  ): Promise<number> {
    let ms = 0
    for (const { candidates } of treatments) {
      const settings = candidates[0]!
      const each = settings.mixing ? MIXING_MS : await this.#step(settings, signal)
      ms += each * workOf(settings) * cellsOf(candidates, seeds)
    }
    return ms / 1000 / parallel
  }

  async #step(settings: Settings, signal: AbortSignal | undefined): Promise<number> {
    const size = await stepSize(settings.run)
    this.#pace ??= measureStep(settings, signal).then(ms => ms / size)
    return size * (await this.#pace)
  }
}

/** What a peer computes in a step, in multiplications of a token with a parameter. */
async function stepSize({ model, batch, data }: Settings['run']): Promise<number> {
  if (data.kind === 'images') return OVERHEAD.step
  const { createModel } = await import('../compute/models/registry.ts')
  const created = await createModel(model)({ data: BYTES, seed: 0, file: '' })
  return OVERHEAD.step + created.tokens(batch) * (OVERHEAD.token + layoutParameters(created.parameters).length)
}

const BYTES = { kind: 'text', vocabulary: 256 } as const

/** Milliseconds of a peer's step with its share of all that the peers exchange, without the time to open the model. */
async function measureStep({ run, compute, links }: Settings, signal: AbortSignal | undefined): Promise<number> {
  const times: number[] = []
  const onProgress = () => times.push(systemClock.now())
  const { simulate } = await import('./simulation/simulate.ts')
  const scenario = {
    peers: SMALL.peers,
    run: { ...run, steps: SMALL.steps, tokens: undefined, time: undefined },
    compute,
    links,
  }
  await simulate({ ...scenario, seed: 0, samples: 1, timeLimit: 1e6 }, { onProgress, ...(signal && { signal }) })
  return (times.at(-1)! - times[0]!) / (times.length - 1)
}

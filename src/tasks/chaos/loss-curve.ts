import type { Clock } from '../../core/time/clock.ts'
import { meanVector } from '../../core/vectors/vector.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { measureSwarm, parametersOf } from '../demo/measure.ts'
import type { ChaosSwarm } from './chaos-swarm.ts'

/** Validation loss of a swarm's averaged model after some tokens of all peers. */
export interface LossPoint {
  tokens: number
  loss: number
}

const EVERY_MS = 20_000

/** Collects a swarm's averaged model at several moments of a run. */
export class ModelSamples {
  readonly #samples: { tokens: number; mean: Float32Array }[] = []

  /** Takes the newest checkpoints of all peers now and then, until the signal fires. */
  async watch(swarm: ChaosSwarm, clock: Clock, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await clock.sleep(EVERY_MS, signal).catch(() => {}) // the run is over
      const directories = swarm.peers.map(({ directory }) => directory)
      // A peer that has just begun has none, and others remove old ones meanwhile: the next sample will do.
      if (!signal.aborted) await this.take(swarm.tokens, directories).catch(() => {})
    }
  }

  async take(tokens: number, directories: readonly string[]): Promise<void> {
    const vectors = await Promise.all(directories.map(path => parametersOf(runPaths(path).checkpoints)))
    this.#samples.push({ tokens, mean: meanVector(vectors) })
  }

  async measure(run: Parameters<typeof measureSwarm>[0]): Promise<LossPoint[]> {
    const moments = this.#samples.map(({ mean }) => [mean])
    const measured = await measureSwarm(run, moments)
    return measured.map(({ averaged }, i) => ({ tokens: this.#samples[i]!.tokens, loss: averaged }))
  }
}

/**
 * Returns how much higher a curve is than its baseline, at the most tokens that both have seen. The gap is relative, so
 * 0.02 is 2%. Losses between two points are interpolated linearly.
 */
export function lossGap(curve: readonly LossPoint[], baseline: readonly LossPoint[]): number {
  const tokens = Math.min(curve.at(-1)!.tokens, baseline.at(-1)!.tokens)
  return lossAt(curve, tokens) / lossAt(baseline, tokens) - 1
}

function lossAt(curve: readonly LossPoint[], tokens: number): number {
  const next = curve.findIndex(point => point.tokens >= tokens)
  const before = curve[next - 1]
  const after = curve[next]!
  if (!before) return after.loss
  const share = (tokens - before.tokens) / (after.tokens - before.tokens)
  return before.loss + share * (after.loss - before.loss)
}

import { writeFile } from 'node:fs/promises'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { MurmurError } from '../../core/errors.ts'
import { refuseNewer } from '../../core/files/refuse-newer.ts'
import { failedTo } from '../../core/files/storage.ts'
import { parseStored } from '../../core/stored-formats.ts'
import type { Clock } from '../../core/time/clock.ts'
import { meanVector } from '../../core/vectors/vector.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { measureSwarm, parametersOf } from '../demo/measure.ts'
import type { ChaosSwarm } from './chaos-swarm.ts'

const achievementSchema = z.strictObject({
  /** The run's id. */
  run: z.string(),
  peers: z.int().min(1),
  /** The tokens of useful work that all peers trained on. */
  tokens: z.number().gt(0),
  processorMs: z.number().gt(0),
  /** The validation loss of the averaged model, by ascending tokens. */
  curve: z.array(z.strictObject({ tokens: z.number(), loss: z.number() })).min(1),
})

/** What a swarm has achieved, and at what cost. */
export type Achievement = z.output<typeof achievementSchema>

/** Saves what an undisturbed swarm has achieved, to compare others with it. */
export async function writeBaseline(path: string, achievement: Achievement): Promise<void> {
  await refuseNewer('baseline', path)
  await writeFile(path, `${JSON.stringify(achievement)}\n`).catch(failedTo('write the baseline', path))
}

/**
 * Reads what `writeBaseline` saved.
 * @throws MurmurError `STORAGE_FAILED`, `RECORD_INVALID`; `RUN_MISMATCH` for another run or number of peers
 */
export async function readBaseline(
  path: string,
  { run, peers }: Pick<Achievement, 'run' | 'peers'>,
): Promise<Achievement> {
  const text = await readEditedFile(path).catch(failedTo('read the baseline', path))
  const found = achievementSchema.safeParse(parseStored('baseline', path, text)).data
  if (!found) {
    const message = `Expected ${path} to be the undisturbed.json of an earlier murmur chaos`
    throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path } })
  }
  if (found.run === run && found.peers === peers) return found
  const message = `Expected ${path} to be of run ${run} with ${peers} peers, got run ${found.run} with ${found.peers}`
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path } })
}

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

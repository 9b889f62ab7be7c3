import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { mean } from 'd3-array'
import { failedTo } from '../../core/files/storage.ts'
import { random } from '../../core/math/random.ts'
import { computeTime } from '../../network/simulation/compute-time.ts'
import type { Settings } from '../specification/experiment.ts'
import { peerName } from '../specification/peer-names.ts'

/**
 * How slow a real site's steps are to be, as slow-steps.ts and the Python client read it. A step takes its factor times
 * `base`, or times what it really computes if that is longer, so that a straggler stays one whatever the model.
 */
export interface StepTimes {
  /** The milliseconds of a step at speed 1. */
  base: number
  /** A factor for each step. They repeat. */
  factors: readonly number[]
}

const DRAWN_STEPS = 10_000

/** Draws the step times that the simulator gives each site under this seed. Empty unless the cell states `compute`. */
export function drawStepTimes({ peers, compute, slowsSteps }: Settings, seed: number): StepTimes[] {
  if (!slowsSteps) return []
  const names = Array.from({ length: peers }, (_, site) => peerName(site))
  const times = computeTime(compute, random(seed).fork('simulation').fork('compute'), names)
  const base = compute.kind === 'recorded' ? mean(compute.peers, ({ steps }) => mean(steps))! : compute.base
  return names.map(name => {
    const next = times.steps(name)
    return { base, factors: Array.from({ length: DRAWN_STEPS }, () => next() / base) }
  })
}

/** Writes a file for each site, and returns their paths. @throws MurmurError `STORAGE_FAILED` */
export function writeStepTimes(directory: string, sites: readonly StepTimes[]): Promise<string[]> {
  return Promise.all(
    sites.map(async (times, site) => {
      const path = join(directory, `step-times-${site}.json`)
      await writeFile(path, JSON.stringify(times)).catch(failedTo('prepare the run in', directory))
      return path
    }),
  )
}

import { rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { mean, min } from 'd3-array'
import { failedTo, makeDirectory } from '../../core/files/storage.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { storedYaml } from '../../run/specification/stored-yaml.ts'
import type { CellInit } from '../cells/run-cell.ts'
import { workOf } from '../duration.ts'
import { usesDrawnDigits, writeDrawnDigits } from '../simulation/drawn-digits.ts'
import { openPool } from '../simulation/open-pool.ts'
import type { Settings } from '../specification/experiment.ts'
import { drawStepTimes, type StepTimes, writeStepTimes } from './step-times.ts'

/** The maximum of `checkpoint.keep`. */
const MOST_CHECKPOINTS = 1000

/** The files with which the real peers of a cell start. */
export interface RealRun {
  specification: RunSpecification
  specificationPath: string
  /** Each site's file of step times. Empty if steps take what they take. */
  stepTimes: readonly string[]
}

/**
 * Writes a cell's run into its directory, in place of what an interrupted attempt has left.
 * @throws MurmurError `STORAGE_FAILED`; errors of opening data and model
 */
export async function writeRealRun(directory: string, settings: Settings, cell: CellInit): Promise<RealRun> {
  const failed = failedTo('prepare the run in', directory)
  await rm(directory, { recursive: true, force: true }).catch(failed)
  await makeDirectory(directory).catch(failed)
  const run = await withDrawnDigits({ ...settings.run, seed: cell.seed }, resolve(directory)).catch(failed)
  const times = drawStepTimes(settings, cell.seed)
  const isUneven = Boolean(settings.slowsSteps || settings.churn)
  const sharesSteps = isUneven && !cell.ownSteps && !run.sites && run.steps !== undefined
  const specification = {
    ...(sharesSteps ? await withSharedSteps(run, settings.peers) : run),
    checkpoint: checkpointsOf(settings, cell, times),
  }
  const specificationPath = join(directory, 'run.yaml')
  await writeFile(specificationPath, storedYaml(specification)).catch(failed) // so that the peers add no default of a new run
  return { specification, specificationPath, stepTimes: await writeStepTimes(resolve(directory), times) }
}

async function withDrawnDigits(run: RunSpecification, directory: string): Promise<RunSpecification> {
  if (run.data.kind !== 'images' || !usesDrawnDigits(run)) return run
  const [images, labels] = await writeDrawnDigits(directory)
  return { ...run, data: { ...run.data, images: images!, labels } }
}

/** States a run's steps as tokens of the whole swarm, of which faster peers train on more, as they do in virtual time. */
async function withSharedSteps({ steps, ...run }: RunSpecification, peers: number): Promise<RunSpecification> {
  const pool = await openPool({ ...run, steps }, { peers })
  await pool.close()
  return { ...run, tokens: Math.ceil(peers / (divisionOf(run)?.count ?? 1)) * steps! * pool.tokensPerStep }
}

/** Lets even the slowest peer write a checkpoint for every sample, and all retain theirs until they are measured. */
function checkpointsOf(
  settings: Settings,
  cell: CellInit,
  times: readonly StepTimes[],
): RunSpecification['checkpoint'] {
  const steps = workOf(settings)
  const speeds = times.map(({ factors }) => 1 / mean(factors)!)
  const ofSlowest = ((steps / settings.peers) * (min(speeds) ?? 1)) / (mean(speeds) ?? 1)
  const ofFastest = settings.slowsSteps || settings.churn ? steps : steps / settings.peers
  const every = Math.ceil(Math.max(ofSlowest / cell.samples, ofFastest / (MOST_CHECKPOINTS - 2)))
  return { every, keep: MOST_CHECKPOINTS }
}

import * as z from 'zod'
import { usage } from '../core/errors.ts'
import type { ExperimentOptions, ExperimentResult } from './experiment-options.ts'
import type { ExperimentFile } from './specification/experiment-schema.ts'

const counts = z.object({ parallel: z.int().min(1).optional(), seeds: z.int().min(1).optional() })

/**
 * Runs an experiment as `murmur experiment` does, and writes its report: see docs/guides/experiments.md.
 * @param experiment the keys of an experiment's file, with paths relative to the working directory; or the path of such
 * a file, or the name of a built-in one
 * @throws MurmurError `SPECIFICATION_INVALID`, `USAGE`, `STORAGE_FAILED`; errors of opening data and model; the signal's
 * reason. A cell that diverges is no error, but a record with the status `failed`.
 */
export async function runExperiment(
  experiment: ExperimentFile | string,
  options: ExperimentOptions = {},
): Promise<ExperimentResult> {
  const key = counts.safeParse(options).error?.issues[0]?.path[0] as 'parallel' | 'seeds' | undefined
  if (key) throw usage(`Expected \`${key}\` to be an integer >= 1, got ${options[key]}`)
  const { set = {}, signal = new AbortController().signal, onProgress = () => {} } = options
  const { onWarning = (message: string) => process.emitWarning(message) } = options
  const overrides = Object.entries(set)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => ({ key, value: JSON.stringify(value), from: `set ${key}=${JSON.stringify(value)}` }))
  // Every averaging rule imports the library, and should not pay for the simulator.
  const { prepareExperiment } = await import('./prepare-experiment.ts')
  const { conductExperiment } = await import('./conduct-experiment.ts')
  const prepared = await prepareExperiment(experiment, { ...options, overrides }, { signal, onWarning })
  const { result } = await conductExperiment(prepared, { signal, onProgress, onWarning })
  return result
}

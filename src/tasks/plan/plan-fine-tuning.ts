import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BackendChoice } from '../../compute/engine/engine.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import { usesGpu } from '../../compute/trainer/uses-gpu.ts'
import { usage } from '../../core/errors.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/group-bounds.ts'
import type { PlanInit } from '../../experiment/plan/plan-forms.ts'
import { measuringConfig } from '../../peer/starting/setup/measuring-config.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { identifyTokenizer, storeTokenizer } from '../../run/model/run-tokenizer.ts'
import { dataConfig } from '../../run/opening/settle-run.ts'
import { loraOnGpu } from '../../run/specification/default-algorithm.ts'
import { loadSpecification } from '../../run/specification/load.ts'
import { requireRoom } from '../../run/specification/peer-limit.ts'
import { resolveDefaults } from '../../run/specification/resolve-defaults.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { TaskContext } from '../context.ts'
import { prepareRun } from '../data/prepare-run.ts'
import type { RunSettings } from '../options.ts'
import { type DescribedPeers, plannedLinks, plannedPeers } from './described-peers.ts'
import { estimateRun, type RunEstimate } from './estimate-run.ts'
import { planStages, type StagesPlan } from './plan-stages.ts'
import { type StepTimes, timeSteps } from './time-steps.ts'

export interface PlanOptions extends RunSettings, DescribedPeers {
  threads?: number
  backend?: BackendChoice
  data?: string[]
  validation?: string[]
}

export interface FineTuningPlan {
  kind: 'fine-tuning'
  figures: Pick<PlanInit, 'peers' | 'links'> & {
    fineTuning: RunEstimate &
      Pick<StepTimes, 'stepMs' | 'stepCpuMs' | 'parameters'> & {
        totalMs: number
        algorithm: RunSpecification['averaging']['algorithm']
      }
  }
  run: RunSpecification
  description: StepTimes['description']
}

/** Estimates what `start` with the same settings would cost. @throws MurmurError see `prepareRun`, `timeSteps` */
export async function planFineTuning(
  context: TaskContext,
  path: string | undefined,
  options: PlanOptions,
): Promise<FineTuningPlan | StagesPlan> {
  const { data, backend = 'auto', threads } = options
  const [memory] = [options.memory].flat()
  const { overrides } = options
  const loaded = await loadSpecification(path, { overrides, data })
  if (loaded.specification.teacher) throw usage('Cannot estimate a fine-tuning with a teacher: leave it out')
  await using resources = new AsyncDisposableStack()
  const directory = resources.adopt(await mkdtemp(join(tmpdir(), 'murmur-')), each =>
    rm(each, { recursive: true, force: true }),
  )
  const { identified, files } = await prepareRun(context, loaded.specification, { path, overrides, directory }, options)
  // A run whose length and context are given has not needed its tokenizer yet.
  const specification = await identifyTokenizer(identified, files.tokenizerFolder ?? '.')
  if (specification.base && specification.stages) {
    const { train, lengths } = await openPartition(await dataConfig(specification, files), 0, {
      signal: context.signal,
    })
    train.close()
    const run = resolveDefaults(specification, { start: {} })
    return await planStages(context, run, options, { exampleTokens: lengths?.mean })
  }
  const tokenizer = await storeTokenizer(runPaths(directory), specification, {
    directory: files.tokenizerFolder ?? '.',
  })
  const config = await measuringConfig(
    { specification, tokenizer: tokenizer?.config, partition: 0 },
    { ...files, compute: { backend, threads, memory } },
  )
  const times = await timeSteps(context, config)
  const { description, parameters, stepMs, stepCpuMs } = times
  const isLoraOnGpu = await loraOnGpu(specification, () => usesGpu({ backend, threads }, context.signal))
  const run = resolveDefaults(specification, { start: { parameters, isLoraOnGpu } })
  const isSecure = runFeatures(run).secure
  const described = isSecure && !options.speeds ? { peers: LEAST_MEMBERS, ...options } : options
  const peers = plannedPeers(described, undefined)
  const links = plannedLinks(options, undefined)
  requireRoom(run, peers.length)
  const estimate = estimateRun(run, times, {
    count: peers.length,
    speed: Math.min(...peers.map(({ speed }) => speed)),
    ...links,
  })
  const totalMs = Object.values(estimate.ms).reduce((sum, ms) => sum + ms, 0)
  const fineTuning = { ...estimate, totalMs, stepMs, stepCpuMs, parameters, algorithm: run.averaging.algorithm }
  return { kind: 'fine-tuning', figures: { peers, links, fineTuning }, run, description }
}

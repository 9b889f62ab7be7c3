import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BackendChoice } from '../../compute/engine/engine.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import { usesGpu } from '../../compute/trainer/uses-gpu.ts'
import { MurmurError } from '../../core/errors.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/group-bounds.ts'
import { measuringConfig } from '../../peer/starting/setup/measuring-config.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { identifyTokenizer, storeTokenizer } from '../../run/model/run-tokenizer.ts'
import { dataConfig } from '../../run/opening/settle-run.ts'
import { loraOnGpu } from '../../run/specification/default-algorithm.ts'
import { loadSpecification } from '../../run/specification/load.ts'
import { requireRoom } from '../../run/specification/peer-limit.ts'
import { resolveDefaults } from '../../run/specification/resolve-defaults.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { CommandContext } from '../command.ts'
import { formatBytes, formatDuration } from '../format.ts'
import { prepareRun } from '../prepare-run.ts'
import { overridesOf, type SettingOptions } from '../setting-options.ts'
import { pairs } from '../table.ts'
import { type DescribedPeers, plannedLinks, plannedPeers } from './described-peers.ts'
import { estimateRun } from './estimate-run.ts'
import { planStages } from './plan-stages.ts'
import { timeSteps } from './time-steps.ts'

export interface PlanOptions extends SettingOptions, DescribedPeers {
  threads?: number
  backend?: BackendChoice
  data?: string[]
  validation?: string[]
}

/** Prints what `start` with the same settings would cost. @throws MurmurError see `prepareRun`, `timeSteps` */
export async function planFineTuning(
  context: CommandContext,
  path: string | undefined,
  options: PlanOptions,
): Promise<void> {
  const { data, backend = 'auto', threads } = options
  const [memory] = [options.memory].flat()
  const overrides = overridesOf(options)
  const loaded = await loadSpecification(path, { overrides, data })
  if (loaded.specification.teacher)
    throw new MurmurError({
      code: 'USAGE',
      message: 'Cannot estimate a fine-tuning with a teacher: leave it out',
    })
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
  const [peers, links] = [plannedPeers(described, undefined), plannedLinks(options, undefined)]
  requireRoom(run, peers.length)
  const estimate = estimateRun(run, times, {
    count: peers.length,
    speed: Math.min(...peers.map(({ speed }) => speed)),
    ...links,
  })
  const parts = Object.entries(estimate.ms).filter(([, ms]) => ms > 0)
  const totalMs = parts.reduce((sum, [, ms]) => sum + ms, 0)
  const { algorithm } = run.averaging
  const { steps, disk, sent, download } = estimate
  context.output.result(
    { peers, links, fineTuning: { ...estimate, totalMs, stepMs, stepCpuMs, parameters, algorithm } },
    () =>
      pairs([
        ['sites', `${peers.length}, each with a machine of its own, as much data as here, and ${links.bandwidth} Mb/s`],
        ['data', description.data],
        [
          'steps',
          `${steps}; one takes ${formatDuration(stepMs)} here, on ${description.backend} with --threads ${description.threads}`,
        ],
        [
          'duration',
          `about ${formatDuration(totalMs)}: ${parts.map(([name, ms]) => `${name} ${formatDuration(ms)}`).join(', ')}`,
        ],
        [
          'memory',
          `${formatBytes(estimate.memory)}${description.backend === 'pytorch' ? `, beside PyTorch's. ${description.memory?.summary}` : ''}`,
        ],
        ['disk', `${formatBytes(disk)} for ${run.base ? 'the cached base and ' : ''}checkpoints`],
        ['traffic', `about ${formatBytes(sent)} each way at each site, with ${isSecure ? 'secure ' : ''}${algorithm}`],
        ['impractical', estimate.impractical],
        [
          'joining',
          peers[1] &&
            `${formatDuration(download.ms)} more, if each joiner has to fetch ${formatBytes(download.bytes)} first`,
        ],
      ]).join('\n'),
  )
}

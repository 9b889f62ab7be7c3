import { sizeOf } from '../../compute/engine/graph.ts'
import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { mayHaveGpu, probePytorch } from '../../compute/pytorch/choose-pytorch.ts'
import { MurmurError } from '../../core/errors.ts'
import { freeMemory } from '../../core/free-memory.ts'
import { splitIndexOf, splitShardName } from '../../core/split-layout.ts'
import { fitStages } from '../../experiment/plan/fit-stages.ts'
import { gpuPipeline, linkLimit } from '../../experiment/plan/gpu-pipeline.ts'
import { simulatePipeline } from '../../experiment/plan/simulate-pipeline.ts'
import { createDescribed } from '../../pretrained/load-model.ts'
import { describeBase } from '../../run/model-files/cached-model-path.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { STAGED_BATCH, TUNING_BATCH } from '../../run/specification/stage-defaults.ts'
import { stageSettings } from '../../run/specification/stage-settings.ts'
import type { CommandContext } from '../command.ts'
import { formatBytes, formatCount, formatDuration } from '../format.ts'
import { stalenessText } from '../staleness-text.ts'
import { table } from '../table.ts'
import { type DescribedPeers, plannedLinks } from './described-peers.ts'
import type { FoundSwarm } from './find-swarm.ts'

/** The steps and the width of the simulated pipeline. Narrow activations make the simulation fast. */
const SIMULATED = { steps: 4, width: 64 }

interface TrainingTimes {
  /** The time of the run's steps; null if it has no number of steps. */
  seconds: number | null
  /** The time in which batches of the unsplit run's size see the same examples; null unless the run's are larger. */
  smallBatchSeconds: number | null
}

/** Compares batches by the time to a loss. A large batch has more tokens a second, but may learn less from them. */
function timeLines({ steps = 0 }: RunSpecification, { seconds, smallBatchSeconds }: TrainingTimes): string[] {
  if (seconds === null) return []
  const own = `The run's ${steps} steps take about ${formatDuration(1000 * seconds)}.`
  if (smallBatchSeconds === null) return [own]
  const small = `Batches of ${TUNING_BATCH} take ${formatDuration(1000 * smallBatchSeconds)} for the same examples`
  return steps >= STAGED_BATCH.leastSteps
    ? [`${own} ${small}, and should learn about as much if the learning rate follows the batch.`]
    : [`${own} ${small}, but so few steps are likely to end at a higher loss: leave out --batch.`]
}

/**
 * Prints how the stages of a base fit their hosts' devices, and whether their links are the limit. It loads no weights.
 * @throws MurmurError `USAGE` if a stage does not fit; see `describeBase`
 */
export async function planStages(
  { output, signal }: CommandContext,
  run: RunSpecification,
  described: DescribedPeers,
  { swarm, exampleTokens }: { swarm?: FoundSwarm | undefined; exampleTokens?: number | undefined },
): Promise<void> {
  const { model } = await createDescribed(await describeBase(run.base!))
  const given = [described.memory ?? []].flat()
  const known = Array.from({ length: run.stages! }, (_, i) => {
    const hosts = swarm?.peers.filter(({ shards }) => splitIndexOf(shards[0] ?? '') === i) ?? []
    return given[i % given.length] ?? hosts.map(({ memory }) => memory).sort((a, b) => a - b)[0]
  })
  const gpu = known.includes(undefined) && mayHaveGpu() ? await probePytorch(signal) : undefined
  const own = gpu?.freeBytes ?? freeMemory()
  const { context, rank } = run.model as AdapterSettings
  const memory = known.map(bytes => bytes ?? own)
  const stages = fitStages(model, { memory, batch: run.batch, context, rank, blocks: run.stageBlocks })
  const lacking = stages.findIndex(({ weights }) => weights === null)
  const rows = stages.map(({ blocks, memory, needs, weights }, i) => [
    splitShardName('stage', i),
    `${blocks}`,
    ...[memory, needs.bfloat16, needs.nf4].map(formatBytes),
    weights ?? 'does not fit',
  ])
  const advice = `Start with --set 'stageBlocks=[${stages.map(({ blocks }) => blocks)}]', and give each peer its --host.`
  const links = plannedLinks(described, swarm)
  const tokens = Math.round(exampleTokens ?? context)
  const size = {
    width: model.parts!.at(-1)!.input.shape.at(-1)!,
    blocks: model.parts!.length - 2,
    weights: model.parameters.reduce((sum, { shape }) => sum + sizeOf(shape), 0),
  }
  const pipeline = { ...stageSettings(run), stages: run.stages!, model: size, links }
  const simulate = (batch: number) =>
    simulatePipeline(gpuPipeline({ ...pipeline, ...SIMULATED, context, tokens, batch }))
  const { tokensPerSecond, choice } = await simulate(run.batch)
  const runTokens = run.steps && run.steps * run.batch * tokens
  const smallBatchRate = runTokens && run.batch > TUNING_BATCH && (await simulate(TUNING_BATCH)).tokensPerSecond
  const times: TrainingTimes = {
    seconds: runTokens ? runTokens / tokensPerSecond : null,
    smallBatchSeconds: smallBatchRate ? runTokens / smallBatchRate : null,
  }
  const speed = { tokensPerSecond, linkLimit: linkLimit(pipeline), staleness: choice?.staleness ?? pipeline.staleness }
  output.result({ stages, links, ...speed, ...times }, () =>
    [
      `On GPUs under PyTorch, with sequences of ${context} tokens:`,
      ...table(['stage', 'blocks', 'memory', 'bfloat16 needs', 'nf4 needs', 'base in'], rows),
      ...(lacking < 0 && !run.stageBlocks ? [advice] : []),
      `With GPUs of 50 TFLOP/s, ${links.bandwidth} Mb/s and batches of ${run.batch} x ${tokens} tokens: about ${formatCount(tokensPerSecond)} tokens/s, of ${formatCount(speed.linkLimit)} that the links can carry.`,
      ...timeLines(run, times),
      `${stalenessText(run, choice)}.`,
    ].join('\n'),
  )
  if (lacking < 0) return
  const message = `${splitShardName('stage', lacking)} does not fit its device: raise \`stages\`, or lower adapter.context`
  throw new MurmurError({ code: 'USAGE', message })
}

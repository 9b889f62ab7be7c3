import { sizeOf } from '../../compute/engine/graph.ts'
import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { mayHaveGpu, probePytorch } from '../../compute/pytorch/choose-pytorch.ts'
import type { PipelineEvent } from '../../core/events/telemetry.ts'
import { freeMemory } from '../../core/machine/free-memory.ts'
import { splitIndexOf, splitShardName } from '../../core/model/shard-layout.ts'
import { fitStages, type StageFit } from '../../experiment/plan/fit-stages.ts'
import { gpuPipeline, linkLimit } from '../../experiment/plan/gpu-pipeline.ts'
import type { PlanInit } from '../../experiment/plan/plan-forms.ts'
import { simulatePipeline } from '../../experiment/plan/simulate-pipeline.ts'
import { createDescribed } from '../../pretrained/load-model.ts'
import { describeBase } from '../../run/model-files/cached-model-path.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { TUNING_BATCH } from '../../run/specification/stage-defaults.ts'
import { stageSettings } from '../../run/specification/stage-settings.ts'
import type { TaskContext } from '../context.ts'
import { type DescribedPeers, type FoundSwarm, plannedLinks } from './described-peers.ts'

/** The steps and the width of the simulated pipeline. Narrow activations make the simulation fast. */
const SIMULATED = { steps: 4, width: 64 }

interface TrainingTimes {
  /** The time of the run's steps; null if it has no number of steps. */
  seconds: number | null
  /** The time in which batches of the unsplit run's size see the same examples; null unless the run's are larger. */
  smallBatchSeconds: number | null
}

export interface StagesPlan {
  kind: 'stages'
  figures: TrainingTimes &
    Record<'tokensPerSecond' | 'linkLimit', number> & {
      stages: StageFit[]
      links: PlanInit['links']
      staleness: 0 | 1 | 'auto'
    }
  run: RunSpecification
  /** The tokens of a usual example. */
  tokens: number
  choice: Omit<PipelineEvent, 'type'> | undefined
  obstacle?: string | undefined
}

/**
 * Estimates how the stages of a base fit their hosts' devices, and whether their links are the limit. It loads no weights.
 * @throws MurmurError see `describeBase`
 */
export async function planStages(
  { signal }: TaskContext,
  run: RunSpecification,
  described: DescribedPeers,
  { swarm, exampleTokens }: { swarm?: FoundSwarm | undefined; exampleTokens?: number | undefined },
): Promise<StagesPlan> {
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
  const obstacle =
    lacking < 0
      ? undefined
      : `${splitShardName('stage', lacking)} does not fit its device: raise \`stages\`, or lower adapter.context`
  return { kind: 'stages', figures: { stages, links, ...speed, ...times }, run, tokens, choice, obstacle }
}

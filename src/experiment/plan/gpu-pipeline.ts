import type { Staleness } from '../../exchange/pipeline/link-watch.ts'
import { type ActivationFormat, STAGE_CODECS } from '../../exchange/pipeline/protocol.ts'
import type { PipelineScenario } from './simulate-pipeline.ts'

/**
 * The assumed speed of a GPU, since none is timed: operations a millisecond (50 TFLOP/s), and the milliseconds in which
 * PyTorch dispatches a block's pass.
 */
const GPU = { operationsPerMs: 50e9, dispatchMs: 1.5 }

/** The head's share of the first stage's work. */
const HEAD_SHARE = 0.2

export interface GpuPipelineInit {
  stages: number
  /** The size of the base model. */
  model: { width: number; blocks: number; weights: number }
  context: number
  batch: number
  /** The number of tokens of each example. */
  tokens: number
  /** The bandwidth in megabits a second, each way, and the latency in milliseconds, one way. */
  links: { bandwidth: number; latency: number }
  format: ActivationFormat
  staleness: Staleness
  steps: number
  /**
   * A smaller width for the simulated activations. The bandwidth shrinks alike, so times stay the same while less has
   * to be encoded. @default the model's
   */
  width?: number
}

/**
 * Builds the scenario for `simulatePipeline` of fine-tuning in equal stages under PyTorch, each on one GPU. Every token
 * is trained, and examples share no prefix.
 */
export function gpuPipeline({
  stages,
  model,
  links,
  context,
  batch,
  tokens,
  width = model.width,
  ...rest
}: GpuPipelineInit): PipelineScenario {
  const bandwidth = (links.bandwidth * width) / model.width
  // Under LoRA, each pass takes two operations for a weight and a token.
  const msPerToken = (2 * model.weights) / stages / GPU.operationsPerMs
  const later = { forward: msPerToken, backward: msPerToken }
  const own = (1 - HEAD_SHARE) * msPerToken
  return {
    ...rest,
    stages: [{ forward: own, backward: own, head: 2 * HEAD_SHARE * msPerToken }, ...Array(stages - 1).fill(later)],
    hosts: Array(stages).fill([1]),
    links: { kind: 'uniform', up: bandwidth, down: bandwidth, latency: links.latency },
    work: {
      batch,
      tokens,
      context,
      width,
      modelWidth: model.width,
      leastTokens: (GPU.dispatchMs * model.blocks) / stages / msPerToken,
    },
  }
}

/**
 * Returns the tokens a second that the links can carry. Every stage sends each token's activations one way, and their
 * gradient the other.
 */
export function linkLimit({ model, links, format }: Pick<GpuPipelineInit, 'model' | 'links' | 'format'>): number {
  const { activations, gradients } = STAGE_CODECS[format]
  const values = 1024 * model.width
  return (1024 * 125_000 * links.bandwidth) / (activations.encodedLength(values) + gradients.encodedLength(values))
}

import { type ModelConfig, transformerOf } from '../../compute/models/registry.ts'
import type { OptimizerConfig } from '../../compute/optim/registry.ts'

interface RateSettings {
  optimizer: Pick<OptimizerConfig, 'kind'>
  /** Anybody may join a run, so the partitions of its data stand for the number of peers. */
  data: { kind: string; partitions: number }
  batch: number
  steps?: number | undefined
  tokens?: number | undefined
}

/** The default learning rate times the model's width, for each optimizer. */
const RATE_BY_WIDTH = { muon: 2, adamw: 1 }

/** The limits of `noiseFactor`: beyond them nothing was measured. */
const FACTOR = { least: 1 / 3, most: 1.5 }

/**
 * Returns the peak learning rate of a transformer; undefined where the optimizer's own default holds.
 * docs/reference/training.md#learning-rate says how it was chosen.
 */
export function defaultRate(
  { width, context }: { width: number; context: number },
  run: RateSettings,
): number | undefined {
  const { kind } = run.optimizer
  if (kind === 'sgd') return undefined
  const factor = noiseFactor(run.batch * context, run)
  return Number(((factor * RATE_BY_WIDTH[kind]) / width).toPrecision(2))
}

/** The learning rate times the width of a model that begins with trained weights, for Muon and AdamW alike. */
const TUNING_RATE_BY_WIDTH = 0.1

/**
 * Returns the peak learning rate of a transformer that begins with trained weights; undefined for any other model.
 * docs/internals/decisions/measured-defaults.md#training says how it was chosen.
 */
export function tuningRate(run: Pick<RateSettings, 'optimizer'> & { model: ModelConfig }): number | undefined {
  const { width } = transformerOf(run.model) ?? {}
  return width && run.optimizer.kind !== 'sgd' ? Number((TUNING_RATE_BY_WIDTH / width).toPrecision(2)) : undefined
}

/**
 * Returns the factor on the learning rate: the cube root of a batch's tokens over a peer's updates. Small batches and
 * long runs collect more noise, and need a lower rate. More peers with as many updates each did not prefer a higher
 * one.
 */
function noiseFactor(batchTokens: number, { data, steps, tokens = Infinity }: RateSettings): number {
  const updates = steps ?? tokens / (data.partitions * batchTokens)
  return Math.min(FACTOR.most, Math.max(FACTOR.least, Math.cbrt(batchTokens / updates)))
}

/** The optimizers' own rates suit runs of this many steps and more. A shorter run's is higher, up to this factor. */
const SHORT_RUN = { steps: 2000, mostFactor: 5 }

/**
 * Returns the peak learning rate of an `mlp`, `cnn` or custom model. docs/internals/decisions/measured-defaults.md
 * says how it was chosen.
 */
export function rateOfLength(ofLongRun: number, steps: number): number {
  const factor = Math.min(SHORT_RUN.mostFactor, Math.max(1, Math.sqrt(SHORT_RUN.steps / steps)))
  return Number((factor * ofLongRun).toPrecision(2))
}

/** Returns the steps of each peer in a run whose `tokens` counts images; undefined for any other run. */
export function stepsOfImages({ data, batch, tokens }: RateSettings): number | undefined {
  return tokens !== undefined && data.kind === 'images' ? tokens / (data.partitions * batch) : undefined
}

/** The longest warm-up, as a share of the run. With Muon, a tenth costs 0.01 nats in 500 steps. */
const WARMUP_SHARE: Record<OptimizerConfig['kind'], number> = { muon: 0.02, adamw: 0.1, sgd: 0.1 }

export const longestWarmup = ({ kind }: Pick<OptimizerConfig, 'kind'>, steps: number): number =>
  Math.round(WARMUP_SHARE[kind] * steps)

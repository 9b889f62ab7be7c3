import { type ModelConfig, transformerOf } from '../../compute/models/registry.ts'
import type { OptimizerConfig } from '../../compute/optim/registry.ts'
import type { ScheduleConfig } from '../../compute/optim/schedule.ts'
import { defaultRate, type RateSettings } from './default-rate.ts'
import type { ModelFile } from './model-file-settings.ts'
import { hasFrozenA, PRIVATE_MOMENTUM, PRIVATE_TIMEOUT, privateRate } from './private-defaults.ts'

interface Given extends RateSettings {
  model: ModelConfig
  schedule: ScheduleConfig
  averaging: { algorithm: string; timeout?: number }
  time?: number | undefined
  base?: ModelFile | undefined
  teacher?: ModelFile | undefined
}

/** Of an adapter, whatever the size of its base: docs/reference/fine-tuning.md#settings. */
const ADAPTER_RATE = 0.001
/** A soft prompt has to move as far as embeddings lie apart. */
const PROMPT_RATE = 0.01
/** Seconds for an exchange of adapters: it waits for a step on both sides, which takes long with a large base. */
const ADAPTER_TIMEOUT = 120
/** Feed-forward units of a Llama. With half as many heads for keys and values as for queries, it is then as large as a GPT. */
const INNER_BY_WIDTH = 3
/** Longest warm-up, as a share of the run. With Muon, a tenth costs 0.01 nats in 500 steps. */
const WARMUP_SHARE: Record<OptimizerConfig['kind'], number> = { muon: 0.02, adamw: 0.1, sgd: 0.1 }

/** Steps. A slow site may make only a few dozen before the deadline. */
const TIMED_WARMUP = 4

export const longestWarmup = ({ kind }: Pick<OptimizerConfig, 'kind'>, steps: number): number =>
  Math.round(WARMUP_SHARE[kind] * steps)

/** Defaults that depend on other settings. Other kinds of models have the schema's learning rates. */
export function derivedDefaults(given: Given): Readonly<Record<string, unknown>> {
  const { model, optimizer, schedule, averaging, base, teacher, steps = Infinity } = given
  const transformer = transformerOf(model)
  const learningRate = transformer && defaultRate(transformer, given)
  const read = base ?? teacher
  return {
    ...(read && { data: { kind: 'text', tokenizer: { kind: 'file', file: read.file } } }),
    schedule: {
      kind: schedule.kind,
      warmup: Math.min(schedule.warmup, given.time === undefined ? longestWarmup(optimizer, steps) : TIMED_WARMUP),
    },
    ...(learningRate !== undefined && { optimizer: { kind: optimizer.kind, learningRate } }),
    ...(model.kind === 'adapter' &&
      optimizer.kind !== 'sgd' && {
        optimizer: {
          kind: optimizer.kind,
          learningRate: model.virtualTokens ? PROMPT_RATE : ADAPTER_RATE,
          ...(hasFrozenA(model) && { learningRate: privateRate(given.steps), beta1: PRIVATE_MOMENTUM }),
        },
      }),
    ...(model.kind === 'adapter' &&
      averaging.timeout !== undefined && {
        averaging: { algorithm: averaging.algorithm, timeout: hasFrozenA(model) ? PRIVATE_TIMEOUT : ADAPTER_TIMEOUT },
      }),
    ...(model.kind === 'llama' && { model: { kind: model.kind, inner: INNER_BY_WIDTH * model.width } }),
  }
}

import type { ExpertData } from '../../compute/data/open-data.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { usage } from '../../core/errors.ts'
import { describeForeignModel } from '../../pretrained/foreign-model.ts'
import { type AnyModel, streamModel } from '../../pretrained/streamed-model.ts'
import { withExperts } from '../../run/checkpoint/checkpoint-experts.ts'
import { withAllShards } from '../../run/checkpoint/checkpoint-shards.ts'
import { type OpenedCheckpoint, openForUse, requireParameters } from '../../run/checkpoint/open-checkpoint.ts'
import { streamLanguageModel } from '../../run/model/open-language-model.ts'
import { heldOutWarning } from '../../run/own-data/confirm-text.ts'
import type { TaskContext } from '../context.ts'
import { trainedAmong } from '../data/trained-examples.ts'
import { fetchShards } from '../models/fetch-models.ts'
import { stagedCheckpoint } from '../models/staged-run.ts'
import { openSiteStage } from '../models/through-hosts.ts'
import { type ComputeOptions, computeInit } from '../options.ts'
import { showTokenising } from '../show-progress.ts'
import { evaluateExamples } from './evaluate-examples.ts'
import { evaluatePretrained, evaluateStagedText } from './evaluate-text.ts'
import { type EvaluationOptions, evaluationData, examplesToEvaluate, heldOutExamples } from './evaluation-data.ts'

export interface EvaluateOptions extends ComputeOptions, EvaluationOptions {
  validation?: string[]
  data?: string[]
  batches?: number
  weights?: WeightFormat
  borrow?: string[]
  answers?: number
  expert?: boolean
}

export interface Evaluation {
  checkpoint: string
  /** The checkpoint's step; absent for a pretrained model. */
  step?: number
  loss: number
  metrics: Readonly<Record<string, number>>
  tokens: number
  /** The number of examples, if files of them were measured whole. */
  examples?: number
  skipped?: number
  /** Sequence-routed experts that the model lacks, and their share of the validation text. */
  missingExperts?: string[] | undefined
  skippedShare?: number | undefined
  /** The number of generated answers on which the metrics `chrF` and `ended` are based. */
  generated?: number | undefined
  bytesPerToken: number | undefined
  isText: boolean
  /** The precision of the weights during the measurement; absent if a trainer measured the model. */
  weights?: string
}

/** Measures a run, a checkpoint or a pretrained model on this machine. */
export async function evaluateModel(context: TaskContext, path: string, options: EvaluateOptions): Promise<Evaluation> {
  const described = await describeForeignModel(path)
  const foreign = described && (await streamModel(described))
  if (!foreign) return await evaluateCheckpoint(context, options, path)
  const onExamples = await scoreWhole(context, options, undefined, async () => foreign)
  if (onExamples) return onExamples
  const measured = await evaluatePretrained(context, foreign, { ...options, data: options.validation ?? options.data })
  return { checkpoint: foreign.path, ...measured, metrics: {}, isText: true }
}

async function evaluateCheckpoint(context: TaskContext, options: EvaluateOptions, path: string): Promise<Evaluation> {
  const { output, signal } = context
  const use = { ...options, audience: 'home' } as const
  const held = await openForUse(path, ({ message }) => output.warn(message), use)
  const { specification } = held
  const leak = await heldOutWarning(held, options)
  if (leak) output.warn(leak)
  const open = () => streamLanguageModel(path, { ...use, fetchShards }, () => {}, signal)
  const onExamples = await scoreWhole(context, options, held, open)
  if (onExamples) return onExamples
  if (options.weights) output.warn("--weights has no effect: a run's documents and images are measured as in training")
  const found = await withAllShards({ fetchShards }, held, options.from, signal)
  const { opened, experts, missingExperts } = await expertsOf(found, options.from, signal)
  const { path: checkpoint, state } = opened
  // Most evaluations need no trainer, which is slow to load.
  const { buildTrainer } = await import('../../compute/trainer/build-trainer.ts')
  const { measuringConfig } = await import('../../peer/starting/setup/measuring-config.ts')
  const config = await measuringConfig(
    { specification, partition: 0, stream: undefined, tokenizer: opened.tokenizer, experts },
    { ...(await evaluationData(held, options)), compute: computeInit(options) },
  )
  const validationBatches = options.batches ?? config.validationBatches
  const trainer = await showTokenising(output, onTokenising =>
    buildTrainer(
      { ...config, validationBatches },
      { signal, evaluatesOnly: true, onTokenising, onNotice: ({ message }) => output.warn(message) },
    ),
  )
  try {
    signal.throwIfAborted()
    for (const warning of trainer.description.dataWarnings ?? []) output.warn(warning)
    requireParameters(opened, trainer.layout)
    await trainer.adopt(state.parameters, state.step)
    // A new trainer's pinned expert has no effect yet, so a checkpoint without one is measured as it is.
    if (held.expert) await trainer.expert?.write({ parameters: held.expert, optimizer: {}, optimizerAge: 0 })
    const { step, loss, metrics, tokens } = await trainer.evaluate()
    signal.throwIfAborted()
    const { bytesPerToken, hasLongAnswers } = trainer.description
    if (hasLongAnswers) output.line('Add --show to generate answers and score them')
    return {
      checkpoint,
      step,
      loss,
      metrics,
      tokens,
      missingExperts,
      skippedShare: missingExperts && 1 - tokens / (validationBatches * trainer.description.tokensPerStep),
      bytesPerToken,
      isText: specification.data.kind === 'text',
    }
  } finally {
    await trainer.close()
  }
}

/**
 * Measures a model on whole files of examples. Without named files, it takes the run's held-out
 * examples if an option needs the decoder.
 * @returns undefined if there are no such examples, so that the caller measures in another way
 */
async function scoreWhole(
  context: TaskContext,
  options: EvaluateOptions,
  checkpoint: OpenedCheckpoint | undefined,
  open: () => Promise<AnyModel & { path: string; step?: number }>,
): Promise<Evaluation | undefined> {
  const named = await examplesToEvaluate(checkpoint, options)
  const needsDecoder = (options.weights || options.answers || options.borrow) && !options.data && !options.validation
  const examples = named ?? (checkpoint && needsDecoder ? await heldOutExamples(context, checkpoint) : undefined)
  if (!examples && options.answers) context.output.warn('--answers has no effect without examples')
  if (!examples) return undefined
  const without = new Set(checkpoint && named ? await trainedAmong(context, checkpoint, examples) : [])
  if (options.batches) context.output.warn('--batches has no effect: files of examples are measured whole')
  const model = await open()
  const score = await evaluateExamples(context, model, { ...options, ...examples, without, show: 0 })
  return { ...score, checkpoint: model.path, step: model.step, isText: true }
}

/** Measures a run in stages, of which the hosts in `borrow` compute the later ones. */
export async function evaluateThroughHosts(
  context: TaskContext,
  paths: string[],
  options: EvaluateOptions,
): Promise<Evaluation> {
  const held = paths.length === 1 && (await stagedCheckpoint(context.output, paths[0]!))
  if (!held) throw usage('Expected one run with `stages` for `--borrow`')
  const model = await openSiteStage(context, paths[0]!, held)
  const onExamples = await scoreWhole(context, options, held, async () => model)
  if (onExamples) return onExamples
  const score = await evaluateStagedText(context, held, model, options)
  return { ...score, checkpoint: model.path, step: model.step, isText: true }
}

/**
 * Adds the experts that `from` can supply to a checkpoint, and names those still missing. A model without routed
 * experts is returned as it is.
 */
async function expertsOf(
  opened: OpenedCheckpoint,
  from: string[] | undefined,
  signal: AbortSignal,
): Promise<{ opened: OpenedCheckpoint; experts?: ExpertData; missingExperts?: string[] }> {
  const { router } = opened.state
  if (!router) return { opened }
  const complete = await withExperts({ fetchShards }, opened, undefined, from, signal)
  const { hosted, absent } = complete
  return { opened: complete, experts: { router, hosted }, ...(absent.length > 0 && { missingExperts: absent }) }
}

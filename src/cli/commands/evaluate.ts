import { resolve } from 'node:path'
import type { Command } from 'commander'
import type { ExpertData } from '../../compute/data/open-data.ts'
import type { OpenedCheckpoint } from '../../peer/checkpoint/open-checkpoint.ts'
import { integer } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { addComputeOptions, type ComputeOptions, computeInit } from '../compute-options.ts'
import { connect } from '../connect.ts'
import { formatCount, formatLoss, formatMetrics } from '../format.ts'
import type { Output } from '../output.ts'
import { dataOption, fromOption, languageModelArgument, modelOption } from '../path-options.ts'

interface EvaluateOptions extends ComputeOptions {
  data?: string[]
  model?: string
  batches?: number
  from?: string[]
}

export function addEvaluate(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'evaluate',
    summary: "Measure a model's validation loss and metrics",
    description:
      "Uses the run's validation set, which is the same on every machine that has the same data. A model from elsewhere is measured on --data, by default Moby-Dick. To compare models with different tokenizers, compare their bits per byte.",
    examples: [
      ['murmur evaluate runs/murmuration', 'Evaluate the newest checkpoint of a run'],
      ['murmur evaluate runs/murmuration --batches 100', 'Evaluate on more data'],
      ['murmur evaluate runs/murmuration --data texts/', 'Read the data from another folder'],
      ['murmur evaluate model.gguf --data texts/', 'Measure a model from elsewhere on a text'],
    ],
  })
    .addArgument(languageModelArgument())
    .option('--batches <n>', "Batches in the validation set (default: the specification's)", integer(1))
    .addOption(dataOption())
    .addOption(modelOption())
    .addOption(fromOption())
  addComputeOptions(command).action(run(evaluate))
}

async function evaluate(context: CommandContext, options: EvaluateOptions, path: string): Promise<void> {
  const { openForeignModel } = await import('../../pretrained/foreign-model.ts')
  const foreign = await openForeignModel(path)
  if (!foreign) return await evaluateCheckpoint(context, options, path)
  const { evaluateText } = await import('../evaluate-text.ts')
  const measured = await evaluateText(foreign, options, context.signal)
  report(context.output, { checkpoint: foreign.path, ...measured, metrics: {}, isText: true })
}

async function evaluateCheckpoint(context: CommandContext, options: EvaluateOptions, path: string): Promise<void> {
  const { output, signal } = context
  const { openCheckpoint, requireParameters } = await import('../../peer/checkpoint/open-checkpoint.ts')
  const { buildTrainer } = await import('../../compute/trainer/build-trainer.ts')
  const { showTokenising } = await import('../progress/tokenising.ts')
  const { measuringConfig } = await import('../../peer/measuring-config.ts')

  const { allParts } = await import('../../peer/checkpoint/checkpoint-parts.ts')
  const held = await openCheckpoint(path, ({ message }) => output.warn(message))
  const found = await allParts({ connect }, held, options.from, signal)
  const { opened, experts } = await expertsOf(found, options.from, signal)
  const { path: checkpoint, state, specification } = opened
  const config = await measuringConfig(
    { specification, partition: 0, stream: undefined, tokenizer: opened.tokenizer, experts },
    { data: options.data, model: options.model && resolve(options.model), compute: computeInit(options) },
  )
  const trainer = await showTokenising(output, onTokenising =>
    buildTrainer(
      { ...config, validationBatches: options.batches ?? config.validationBatches },
      { signal, onTokenising, onNotice: ({ message }) => output.warn(message) },
    ),
  )
  try {
    signal.throwIfAborted()
    requireParameters(opened, trainer.layout)
    await trainer.adopt(state.parameters, state.step)
    const { step, loss, metrics, tokens } = await trainer.evaluate()
    signal.throwIfAborted()
    const { bytesPerToken } = trainer.description
    report(output, {
      checkpoint,
      step,
      loss,
      metrics,
      tokens,
      bytesPerToken,
      isText: specification.data.kind === 'text',
    })
  } finally {
    await trainer.close()
  }
}

interface Evaluation {
  checkpoint: string
  /** Of a checkpoint. */
  step?: number
  loss: number
  metrics: Readonly<Record<string, number>>
  tokens: number
  bytesPerToken: number | undefined
  isText: boolean
}

function report(output: Output, evaluation: Evaluation): void {
  const { checkpoint, step, loss, metrics, tokens, bytesPerToken, isText } = evaluation
  const derived: Record<string, number> = {
    ...(isText && { perplexity: Math.exp(loss) }),
    ...(bytesPerToken && { bitsPerByte: loss / Math.LN2 / bytesPerToken }),
  }
  output.result({ checkpoint, step, validationLoss: loss, ...derived, metrics, tokens }, () => {
    const { perplexity, bitsPerByte } = derived
    const measured = `measured on ${formatCount(tokens)} ${isText ? 'tokens' : 'examples'}`
    return [
      `validation loss ${formatLoss(loss)}${perplexity ? ` nats per token (perplexity ${perplexity.toFixed(2)})` : ''}${formatMetrics(metrics)}`,
      bitsPerByte && `${bitsPerByte.toFixed(4)} bits per byte of text`,
      step === undefined ? measured : `step ${step}, ${measured}`,
    ]
      .filter(Boolean)
      .join('\n')
  })
}

/** For a model with experts: all of them if they can be fetched, else those of the checkpoint. */
async function expertsOf(
  opened: OpenedCheckpoint,
  from: string[] | undefined,
  signal: AbortSignal,
): Promise<{ opened: OpenedCheckpoint; experts?: ExpertData }> {
  const { router } = opened.state
  if (!router) return { opened }
  const { withExperts } = await import('../../peer/checkpoint/checkpoint-experts.ts')
  const complete = await withExperts({ connect }, opened, undefined, from, signal)
  return { opened: complete, experts: { router, hosted: complete.hosted } }
}

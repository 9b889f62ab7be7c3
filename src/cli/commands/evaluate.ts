import { type Command, Option } from 'commander'
import type { ExpertData } from '../../compute/data/open-data.ts'
import { type WeightFormat, weightFormats } from '../../compute/decoder/weight-format.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { isExactMatchTelling } from '../../core/run-report.ts'
import type { AnyModel } from '../../pretrained/streamed-model.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { integer, repeated } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { addComputeOptions, type ComputeOptions, computeInit } from '../compute-options.ts'
import { fetchShards } from '../fetch-shards.ts'
import { formatCount, formatLoss, formatMetrics } from '../format.ts'
import type { Output } from '../output.ts'
import {
  dataOption,
  fromOption,
  languageModelArgument,
  modelOption,
  noExpertOption,
  validationOption,
} from '../path-options.ts'
import { requireNothing } from '../require-nothing.ts'
import { type SettingOptions, setOption } from '../setting-options.ts'
import { writePage } from '../write-page.ts'

interface EvaluateOptions extends ComputeOptions, Pick<SettingOptions, 'set'> {
  validation?: string[]
  data?: string[]
  model?: string
  batches?: number
  weights?: WeightFormat
  from?: string[]
  borrow?: string[]
  answers?: number
  show?: number | true
  html?: string | true
  force?: boolean
  personalDetails?: boolean
  expert?: boolean
}

/** The number of examples whose answers are shown by default. */
const SHOWN = { terminal: 5, page: 50 }

export function addEvaluate(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'evaluate',
    summary: "Measure a model's validation loss and metrics",
    description:
      "Uses the run's validation set, which is the same on every machine that has the same data. Files of examples in --data are evaluated in full, but for a few that the run trained on, with exact match or, for long answers, chrF. Several models are compared on the same examples. A pretrained model is evaluated on --data, by default Moby-Dick. To compare models with different tokenizers, compare their bits per byte.",
    examples: [
      ['murmur evaluate runs/murmuration', 'Evaluate the newest checkpoint of a run'],
      ['murmur evaluate runs/murmuration --show', "Read its answers beside the base's"],
      ['murmur evaluate runs/murmuration runs/other', 'Compare two runs on examples with answers'],
      ['murmur evaluate runs/murmuration --data test.csv --json', 'Measure exact match on a test set'],
      ['murmur evaluate model.gguf --data texts/', 'Evaluate a pretrained model on your text'],
    ],
  })
    .addArgument(languageModelArgument())
    .argument('[others...]', 'Other models to score on the same examples')
    .option('--show [n]', `Print the answers to n examples (default: ${SHOWN.terminal})`, integer(1, 1000))
    .option('--html [file]', 'Write the answers to a web page, which then contains your data (default: answers.html)')
    .option('--force', 'Overwrite the file of --html')
    .option(
      '--answers <n>',
      'Answers to generate and score with chrF, their character overlap with the reference (default: 200 if answers are long, else none)',
      integer(0),
    )
    .option('--batches <n>', "Batches in the validation set (default: the specification's)", integer(1))
    .addOption(
      new Option(
        '--personal-details',
        'Count the personal details in your data that the model and its base reproduce from the text before them',
      ).conflicts(['show', 'html', 'answers', 'batches']),
    )
    .addOption(dataOption())
    .addOption(validationOption())
    .addOption(setOption('How to read --data: data.fields, data.columns or data.system; repeatable'))
    .addOption(modelOption())
    .addOption(noExpertOption())
    .addOption(fromOption())
    .addOption(
      new Option(
        '--borrow <invitation>',
        "Compute a run's later stages at the `murmur lend` that printed this invitation, which can reconstruct the text; repeatable",
      )
        .argParser(repeated)
        .conflicts(['show', 'html', 'personalDetails', 'from']),
    )
  addComputeOptions(command)
    .addOption(
      new Option(
        '--weights <format>',
        'Precision of the weights in memory; float32 is exact, and int8 is what `serve` uses (default: float32 up to 250 million parameters, else int8, or int4 for a 4-bit base)',
      ).choices(weightFormats),
    )
    .action(
      // The models keep the names that the user typed, also those from the Hub.
      run((context, options: EvaluateOptions, path: string, others: string[]) => {
        if (options.borrow) return evaluateThroughHosts(context, options, [path, ...others])
        if (options.personalDetails) return countDetails(context, options, [path, ...others])
        const compares = others.length > 0 || options.show || options.html
        const measuring = compares ? compare(context, options, command.args) : evaluate(context, options, path)
        return measuring.catch(refuseExperts).catch(error => explainStages(path, error))
      }),
    )
}

async function countDetails(context: CommandContext, options: EvaluateOptions, paths: string[]): Promise<void> {
  if (paths.length > 1) throw new MurmurError({ code: 'USAGE', message: 'Expected one run with `--personal-details`' })
  const { checkDetails, completedText } = await import('../data/check-details.ts')
  const completed = await checkDetails(context, paths[0]!, options)
  context.output.result({ completed }, () => completedText(completed))
}

async function evaluateThroughHosts(context: CommandContext, options: EvaluateOptions, paths: string[]): Promise<void> {
  const { stagedCheckpoint } = await import('../lend/staged-run.ts')
  const { openSiteStage } = await import('../lend/through-hosts.ts')
  const held = paths.length === 1 && (await stagedCheckpoint(context.output, paths[0]!))
  if (!held) throw new MurmurError({ code: 'USAGE', message: 'Expected one run with `stages` for `--borrow`' })
  const model = await openSiteStage(context, paths[0]!, held)
  if (await reportExamples(context, options, held, async () => model)) return
  const { evaluateStagedText } = await import('../lend/evaluate-stages.ts')
  const score = await evaluateStagedText(context, held, model, options)
  report(context.output, { ...score, checkpoint: model.path, step: model.step, isText: true })
}

async function explainStages(path: string, error: unknown): Promise<never> {
  return await (await import('../lend/staged-run.ts')).adviseBorrowing(path)(error)
}

/**
 * Rethrows an error, with other advice if it asks for --expert. Answers come from one expert, which only other commands
 * let the user choose.
 */
function refuseExperts(error: unknown): never {
  if (!isErrorCode(error, 'USAGE') || error.details.needs !== 'expert') throw error
  const message = `${error.details.path} has sequence-routed experts, which cannot be compared or scored on answers. To measure the experts of several peers as one model, run \`murmur evaluate <run> --from <other runs>\``
  throw new MurmurError({ code: 'USAGE', message, details: error.details })
}

async function compare(context: CommandContext, options: EvaluateOptions, names: readonly string[]): Promise<void> {
  const { output } = context
  const file = options.html === true ? 'answers.html' : options.html
  if (file && !options.force) await requireNothing(file)
  if (options.batches) output.warn('--batches has no effect: examples are measured whole')
  const { compareModels } = await import('../compare/compare-models.ts')
  const { comparisonPage, comparisonText } = await import('../compare/comparison-views.ts')
  const printed = options.show === true ? SHOWN.terminal : (options.show ?? 0)
  const comparison = await compareModels(context, names, { ...options, show: Math.max(printed, file ? SHOWN.page : 0) })
  const result = { ...comparison, samples: comparison.samples.slice(0, printed) }
  output.result(result, () => comparisonText(result))
  if (!file) return
  await writePage(file, comparisonPage(comparison), { isPrivate: true })
  output.line(`Wrote ${file}`)
}

async function evaluate(context: CommandContext, options: EvaluateOptions, path: string): Promise<void> {
  const { describeForeignModel } = await import('../../pretrained/foreign-model.ts')
  const { streamModel } = await import('../../pretrained/streamed-model.ts')
  const described = await describeForeignModel(path)
  const foreign = described && (await streamModel(described))
  if (!foreign) return await evaluateCheckpoint(context, options, path)
  if (await reportExamples(context, options, undefined, async () => foreign)) return
  const { evaluatePretrained } = await import('../evaluate-text.ts')
  const measured = await evaluatePretrained(context, foreign, { ...options, data: options.validation ?? options.data })
  report(context.output, { checkpoint: foreign.path, ...measured, metrics: {}, isText: true })
}

async function evaluateCheckpoint(context: CommandContext, options: EvaluateOptions, path: string): Promise<void> {
  const { output, signal } = context
  const { openForUse } = await import('../../run/checkpoint/model-use.ts')
  const { requireParameters } = await import('../../run/checkpoint/open-checkpoint.ts')
  const { buildTrainer } = await import('../../compute/trainer/build-trainer.ts')
  const { showTokenising } = await import('../progress/tokenising.ts')
  const { measuringConfig } = await import('../../peer/starting/setup/measuring-config.ts')

  const { withAllShards } = await import('../../run/checkpoint/checkpoint-shards.ts')
  const use = { ...options, audience: 'home' } as const
  const held = await openForUse(path, ({ message }) => output.warn(message), use)
  const { specification } = held
  const { heldOutWarning } = await import('../../run/own-data/confirm-text.ts')
  const leak = await heldOutWarning(held, options)
  if (leak) output.warn(leak)
  const { streamLanguageModel } = await import('../../run/model/open-language-model.ts')
  if (
    await reportExamples(context, options, held, () =>
      streamLanguageModel(path, { ...use, fetchShards }, () => {}, signal),
    )
  )
    return
  if (options.weights) output.warn("--weights has no effect: a run's documents and images are measured as in training")
  const found = await withAllShards({ fetchShards }, held, options.from, signal)
  const { opened, experts, missingExperts } = await expertsOf(found, options.from, signal)
  const { path: checkpoint, state } = opened
  const { evaluationData } = await import('../data/evaluation-data.ts')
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
    report(output, {
      checkpoint,
      step,
      loss,
      metrics,
      tokens,
      missingExperts,
      skippedShare: missingExperts && 1 - tokens / (validationBatches * trainer.description.tokensPerStep),
      bytesPerToken,
      isText: specification.data.kind === 'text',
    })
  } finally {
    await trainer.close()
  }
}

/**
 * Measures a model on whole files of examples, and prints the result. Without named files, it takes the run's held-out
 * examples if an option needs the decoder.
 * @returns false if there are no such examples, so that the caller measures in another way
 */
async function reportExamples(
  context: CommandContext,
  options: EvaluateOptions,
  checkpoint: OpenedCheckpoint | undefined,
  open: () => Promise<AnyModel & { path: string; step?: number }>,
): Promise<boolean> {
  const { examplesToEvaluate, heldOutExamples } = await import('../data/evaluation-data.ts')
  const named = await examplesToEvaluate(checkpoint, options)
  const needsDecoder = (options.weights || options.answers || options.borrow) && !options.data && !options.validation
  const examples = named ?? (checkpoint && needsDecoder ? await heldOutExamples(context, checkpoint) : undefined)
  if (!examples && options.answers) context.output.warn('--answers has no effect without examples')
  if (!examples) return false
  const { trainedAmong } = await import('../data/trained-examples.ts')
  const without = new Set(checkpoint && named ? await trainedAmong(context, checkpoint, examples) : [])
  if (options.batches) context.output.warn('--batches has no effect: files of examples are measured whole')
  const { evaluateExamples } = await import('../evaluate-examples.ts')
  const model = await open()
  const score = await evaluateExamples(context, model, { ...options, ...examples, without, show: 0 })
  report(context.output, { ...score, checkpoint: model.path, step: model.step, isText: true })
  if (!options.weights && !options.borrow && score.weights === 'float32' && options.backend !== 'pytorch')
    context.output.line(
      '`serve` rounds weights to int8 by default, which can change answers: --weights int8 scores those',
    )
  return true
}

interface Evaluation {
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

function report(output: Output, evaluation: Evaluation): void {
  const { checkpoint, step, loss, metrics, tokens, examples, skipped, generated, bytesPerToken, isText, weights } =
    evaluation
  const { missingExperts, skippedShare } = evaluation
  const derived: Record<string, number> = {
    ...(isText && { perplexity: Math.exp(loss) }),
    ...(bytesPerToken && { bitsPerByte: loss / Math.LN2 / bytesPerToken }),
  }
  output.result(
    {
      checkpoint,
      step,
      validationLoss: loss,
      ...derived,
      metrics,
      tokens,
      examples,
      skipped,
      generated,
      weights,
      missingExperts,
      skippedShare,
    },
    () => {
      const { perplexity, bitsPerByte } = derived
      const { chrF, ended, exactMatch, ...others } = metrics
      const measured = `measured on ${formatCount(tokens)} ${isText ? 'tokens' : 'examples'}${examples ? ` of ${examples} examples` : ''}`
      return [
        `validation loss ${formatLoss(loss)}${perplexity ? ` nats per token (perplexity ${perplexity.toFixed(2)})` : ''}${formatMetrics(generated ? others : metrics, isText)}`,
        generated && generatedText(metrics, generated),
        bitsPerByte && `${bitsPerByte.toFixed(4)} bits per byte of text`,
        step === undefined ? measured : `step ${step}, ${measured}`,
        missingExperts &&
          `incomplete: without ${missingExperts.join(', ')}, ${Math.round(100 * skippedShare!)}% of the text was skipped; pass --from with a host's run directory`,
        skipped && `${skipped} examples were skipped`,
        weights && weights !== 'float32' && `with ${weights} weights; --weights float32 is exact`,
      ]
        .filter(Boolean)
        .join('\n')
    },
  )
}

function generatedText({ chrF = 0, ended = 0, exactMatch = 0 }: Evaluation['metrics'], generated: number): string {
  const exact = isExactMatchTelling({ exactMatch, generated }) ? formatMetrics({ exactMatch }) : ''
  return `chrF ${chrF.toFixed(1)}${exact}; ${Math.round(ended * generated)} of ${generated} generated answers end`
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
  const { withExperts } = await import('../../run/checkpoint/checkpoint-experts.ts')
  const complete = await withExperts({ fetchShards }, opened, undefined, from, signal)
  const { hosted, absent } = complete
  return { opened: complete, experts: { router, hosted }, ...(absent.length > 0 && { missingExperts: absent }) }
}

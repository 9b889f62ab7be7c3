import { type Command, Option } from 'commander'
import { weightFormats } from '../../compute/decoder/weight-format.ts'
import { isErrorCode, MurmurError, usage } from '../../core/errors.ts'
import { isExactMatchTelling } from '../../core/events/run-report.ts'
import type { EvaluateOptions, Evaluation } from '../../tasks/evaluate/evaluate-model.ts'
import { formatCount, formatLoss, formatMetrics } from '../../tasks/format.ts'
import { requireNothing, writePage } from '../../tasks/output-files.ts'
import { integer, repeated } from '../options/arguments.ts'
import { addComputeOptions } from '../options/compute-options.ts'
import {
  dataOption,
  fromOption,
  languageModelArgument,
  modelOption,
  noExpertOption,
  validationOption,
} from '../options/path-options.ts'
import { setOption } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import type { Output } from '../terminal/output.ts'
import { addCommand, type Runner } from './command.ts'

interface Options extends EvaluateOptions {
  show?: number | true
  html?: string | true
  force?: boolean
  personalDetails?: boolean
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
      ['murmur evaluate runs/murmuration', 'Evaluate the model that a run delivers'],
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
      run((context, options: Options, path: string, others: string[]) => {
        if (options.borrow) return evaluate(context, options, [path, ...others])
        if (options.personalDetails) return countDetails(context, options, [path, ...others])
        const compares = others.length > 0 || options.show || options.html
        const measuring = compares ? compare(context, options, command.args) : evaluate(context, options, [path])
        return measuring
          .catch(refuseExperts)
          .catch(async error => (await import('../../tasks/models/staged-run.ts')).adviseBorrowing(path)(error))
      }),
    )
}

async function countDetails(context: CommandContext, options: Options, paths: string[]): Promise<void> {
  if (paths.length > 1) throw usage('Expected one run with `--personal-details`')
  const { checkDetails, completedText } = await import('../../tasks/evaluate/check-details.ts')
  const completed = await checkDetails(context, paths[0]!, options)
  context.output.result({ completed }, () => completedText(completed))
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

async function compare(context: CommandContext, options: Options, names: readonly string[]): Promise<void> {
  const { output } = context
  const file = options.html === true ? 'answers.html' : options.html
  if (file && !options.force) await requireNothing(file)
  if (options.batches) output.warn('--batches has no effect: examples are measured whole')
  const { compareModels } = await import('../../tasks/compare/compare-models.ts')
  const { comparisonPage } = await import('../../tasks/compare/comparison-page.ts')
  const { comparisonText } = await import('../results/report-tables.ts')
  const printed = options.show === true ? SHOWN.terminal : (options.show ?? 0)
  const comparison = await compareModels(context, names, { ...options, show: Math.max(printed, file ? SHOWN.page : 0) })
  const result = { ...comparison, samples: comparison.samples.slice(0, printed) }
  output.result(result, () => comparisonText(result))
  if (!file) return
  await writePage(file, comparisonPage(comparison), { isPrivate: true })
  output.line(`Wrote ${file}`)
}

async function evaluate(context: CommandContext, options: Options, paths: string[]): Promise<void> {
  const { output } = context
  const { evaluateModel, evaluateThroughHosts } = await import('../../tasks/evaluate/evaluate-model.ts')
  const evaluation = await (options.borrow
    ? evaluateThroughHosts(context, paths, options)
    : evaluateModel(context, paths[0]!, options))
  report(output, evaluation)
  const isExact = evaluation.examples !== undefined && evaluation.weights === 'float32'
  if (isExact && !options.weights && !options.borrow && options.backend !== 'pytorch')
    output.line('`serve` rounds weights to int8 by default, which can change answers: --weights int8 scores those')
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

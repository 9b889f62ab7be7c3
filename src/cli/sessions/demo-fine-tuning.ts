import { readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { shippedExamplesFolder } from '../../compute/data/paths/shipped-files.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { commandName } from '../../core/command-name.ts'
import { streamAdapted } from '../../run/adapters/adapted-model.ts'
import { openCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import type { Override } from '../../run/specification/overrides.ts'
import { evaluateExamples } from '../../tasks/evaluate/evaluate-examples.ts'
import { formatDuration, formatPercent } from '../../tasks/format.ts'
import type { CommandContext } from '../terminal/context.ts'
import { table } from '../terminal/table.ts'
import { type DemoInit, trainDemo } from './run-demo.ts'

/** The requests of each site belong to three teams that the others never see. */
export const SITES: readonly string[] = [1, 2, 3].map(site => join(shippedExamplesFolder, `site-${site}.jsonl`))

const TEST = join(shippedExamplesFolder, 'test.jsonl')

/** The system message names the teams, so that the base has a fair chance. */
const SYSTEM = 'Name the team: billing, network, travel, password, shipping, holiday, printer, building or hiring.'

/** How many test examples have their answers shown. */
const SAMPLES = 6

export function fineTuningSettings(): Override[] {
  const settings = {
    base: 'HuggingFaceTB/SmolLM2-135M-Instruct',
    steps: 40,
    'data.paths': [relative('.', SITES[0]!)],
    'data.system': SYSTEM,
  }
  return Object.entries(settings).map(([key, value]) => ({ key, value: JSON.stringify(value), from: '--fine-tune' }))
}

type Arm = 'base' | 'alone' | 'swarm'

/** The last `--json` object of the demo. */
interface FineTuningOutcome {
  peers: number
  wallSeconds: number
  examples: number
  /** Exact match on the test examples. */
  accuracy: Partial<Record<Arm, number>>
  answers: ({ prompt: string; expected: string } & Partial<Record<Arm, string>>)[]
}

/** Fine-tunes at three sites, and compares the first one's final model with the base and with a peer that had its data alone. */
export async function runFineTuningDemo(context: CommandContext, init: DemoInit): Promise<void> {
  const { output } = context
  await using resources = new AsyncDisposableStack()
  const { finished, first, alone, wallSeconds, recordComparison } = await trainDemo(
    context,
    { ...init, sites: SITES },
    resources,
  )
  const { directory } = finished[0]!
  const opened = await openCheckpoint(directory, ({ message }) => output.warn(message))
  const { data } = opened.specification
  const settings = data.kind === 'text' ? data : {}
  const found = await findTextFiles({ paths: [TEST], directory: '.' }, settings)
  const records: { prompt: string; completion: string }[] = (await readFile(TEST, 'utf8'))
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
  const samples = Array.from({ length: SAMPLES }, (_, i) => Math.floor((i * records.length) / SAMPLES))
  const outcome: FineTuningOutcome = {
    peers: finished.length,
    wallSeconds,
    examples: records.length,
    accuracy: {},
    answers: samples.map(index => ({ prompt: records[index]!.prompt, expected: records[index]!.completion })),
  }
  // An adapter of zeros is the base.
  const arms = [
    ['base', new Float32Array(first[0]!.length)],
    ['alone', alone],
    ['swarm', opened.state.parameters],
  ] as const
  for (const [arm, parameters] of arms) {
    if (!parameters) continue
    output.line(`Evaluating the ${TITLES[arm]} ...`)
    const model = await streamAdapted({ ...opened, state: { ...opened.state, parameters } })
    const { metrics, answers } = await evaluateExamples(context, model, { found, settings, samples })
    outcome.accuracy[arm] = metrics.exactMatch
    for (const [i, answer] of answers.entries()) outcome.answers[i]![arm] = answer.text
  }
  const { accuracy } = outcome
  if (accuracy.swarm !== undefined && accuracy.alone !== undefined)
    await recordComparison({ measure: 'test accuracy', swarm: accuracy.swarm, alone: accuracy.alone })
  output.result(outcome, () => outcomeText(outcome, directory))
}

const TITLES: Readonly<Record<Arm, string>> = { base: 'base', alone: 'lone peer', swarm: 'swarm' }

function outcomeText(
  { peers, wallSeconds, examples, accuracy, answers }: FineTuningOutcome,
  directory: string,
): string {
  const arms = Object.keys(accuracy) as Arm[]
  const short = (text: string, most: number): string => (text.length > most ? `${text.slice(0, most - 3)}...` : text)
  return [
    `${peers} peers fine-tuned in ${formatDuration(wallSeconds * 1000)}, each on help desk requests for three of nine teams.`,
    '',
    ...table(
      ['model', `accuracy on ${examples} new requests`],
      arms.map(arm => [TITLES[arm], formatPercent(accuracy[arm]!)]),
    ),
    '',
    ...table(
      ['request', 'expected', ...arms.map(arm => TITLES[arm])],
      answers.map(each => [short(each.prompt, 44), each.expected, ...arms.map(arm => short(each[arm]!, 20))]),
    ),
    '',
    `Next: ${commandName()} serve ${directory}`,
    `      ${commandName()} export ${directory} --gguf help-desk.gguf`,
  ].join('\n')
}

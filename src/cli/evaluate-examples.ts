import { answersOf, hasLongAnswers } from '../compute/data/examples/answers.ts'
import { ExampleSet } from '../compute/data/examples/example-set.ts'
import { formatOfModel } from '../compute/data/text-format.ts'
import type { TextFiles, TextInput } from '../compute/data/text-input.ts'
import {
  answerContext,
  answerMetrics,
  type GeneratedAnswer,
  generateAnswer,
  MOST_GENERATED,
} from '../compute/generate/generated-answers.ts'
import { type ExampleScore, scoreExamples } from '../compute/generate/score-examples.ts'
import { random } from '../core/random.ts'
import { trainerFolders } from '../peer/setup/trainer-folders.ts'
import { type AnyModel, isStreamed } from '../pretrained/streamed-model.ts'
import { tuningFormat } from '../pretrained/tuning-format.ts'
import type { CommandContext } from './command.ts'
import { openScorer, type ScorerOptions } from './open-scorer.ts'
import { showTokenising } from './progress/tokenising.ts'

type Examples = Pick<ExampleSet, 'sizes' | 'at'>

export interface ExampleFiles {
  found: TextFiles
  settings: TextInput['settings']
}

export interface AnswerOptions extends ScorerOptions {
  /** Most answers to generate for chrF. @default `MOST_GENERATED` if they are long, else none */
  answers?: number | undefined
  /** Answers to generate in any case. @default 0 */
  show?: number | undefined
}

/** The examples whose last answers are generated, and whether those are scored. */
interface AnswerChoice {
  samples: readonly number[]
  isScored: boolean
}

export interface MeasuredExamples extends ExampleScore {
  metrics: ExampleScore['metrics'] & ReturnType<typeof answerMetrics>
  answers: GeneratedAnswer[]
  /** Answers behind `chrF` and `ended`. */
  generated: number | undefined
  weights: string
}

/** Measures a model on every example of some files. @throws MurmurError see `openExamples`, `openScorer` */
export async function evaluateExamples(
  command: CommandContext,
  model: AnyModel,
  init: ExampleFiles & AnswerOptions & Partial<AnswerChoice>,
): Promise<MeasuredExamples & { skipped: number }> {
  const set = await openExamples(command, model, init)
  try {
    for (const warning of [...init.found.warnings, ...set.warnings]) command.output.warn(warning)
    const measured = await measureExamples(command, model, set, { ...chooseAnswers(model, set, init), ...init })
    return { ...measured, skipped: set.skipped }
  } finally {
    set.close()
  }
}

/** The caller closes them. @throws MurmurError see `ExampleSet.open` */
export async function openExamples(
  { output, signal }: CommandContext,
  model: AnyModel,
  { found, settings }: ExampleFiles,
): Promise<ExampleSet> {
  const format = isStreamed(model)
    ? await tuningFormat({ ...model.base, chat: model.chat, ends: model.ends })
    : formatOfModel(model)
  return await showTokenising(output, onProgress => {
    const cache = { directory: trainerFolders().cache, signal, onProgress }
    return ExampleSet.open(
      found.files,
      { tokenizer: model.tokenizer, format, settings, cache },
      model.model.context - 1,
    )
  })
}

/** At random, because files are often sorted, but always the same ones. */
export function chooseAnswers(model: AnyModel, set: Examples, { answers, show = 0 }: AnswerOptions): AnswerChoice {
  const order = random(0).shuffle([...set.sizes.keys()])
  const isLong = hasLongAnswers(
    model,
    order.slice(0, MOST_GENERATED).map(index => set.at(index)),
  )
  const scored = answers ?? (isLong ? MOST_GENERATED : 0)
  return { samples: order.slice(0, Math.max(scored, show)), isScored: scored > 0 }
}

/** @throws MurmurError see `openScorer` */
export async function measureExamples(
  command: CommandContext,
  model: AnyModel,
  set: Examples,
  { samples, isScored, ...options }: ScorerOptions & AnswerChoice,
): Promise<MeasuredExamples> {
  const { output, signal } = command
  await using resources = new AsyncDisposableStack()
  const needed = set.sizes.reduce((most, _, index) => Math.max(most, answerContext(set.at(index))), 0)
  const { generator, weights } = await openScorer(command, model, options, Math.min(model.model.context, needed))
  resources.defer(() => generator.close())
  const view = await output.taskProgress()
  resources.defer(() => view.stop())
  const answering = { ...model, generator }
  const score = await scoreExamples(answering, set, signal, done =>
    view.show(() => [`Evaluated ${done} of ${set.sizes.length} examples`]),
  )
  const answers: GeneratedAnswer[] = []
  for (const index of samples) {
    answers.push(await generateAnswer(answering, answersOf(set.at(index)).at(-1)!, signal))
    view.show(() => [`Generated ${answers.length} of ${samples.length} answers`])
  }
  const metrics = { ...score.metrics, ...(isScored && answerMetrics(answers)) }
  return { ...score, metrics, answers, generated: isScored ? answers.length : undefined, weights }
}

import { formatOfModel } from '../../compute/data/chat/text-format.ts'
import { answersOf, hasLongAnswers } from '../../compute/data/examples/answers.ts'
import { ExampleSet } from '../../compute/data/examples/example-set.ts'
import type { TextFiles, TextInput } from '../../compute/data/text-input.ts'
import { batchedSequences } from '../../compute/decoder/batched-sequences.ts'
import { answerContext, answerMetrics, MOST_GENERATED } from '../../compute/generate/generated-answers.ts'
import { type ExampleScore, scoreExamples } from '../../compute/generate/score-examples.ts'
import { MurmurError } from '../../core/errors.ts'
import { random } from '../../core/math/random.ts'
import { type AnyModel, isStreamed } from '../../pretrained/streamed-model.ts'
import { tuningFormat } from '../../pretrained/tuning-format.ts'
import { scoredChat } from '../../run/adapters/trained-chat.ts'
import { trainerFolders } from '../../run/model/trainer-folders.ts'
import type { TaskContext } from '../context.ts'
import { formatDuration, formatLoss, formatPercent } from '../format.ts'
import { defaultWeights, openScorer, type ScorerOptions } from '../models/open-scorer.ts'
import { showTokenising, timeLeft } from '../show-progress.ts'

/**
 * The limits on the number of answers generated in one batch. With int4 weights each answer needs its own copy of the
 * adapter. Fewer than `least` are faster one by one.
 */
const BATCH = { most: 64, int4: 8, least: 4 }

export type Examples = Pick<ExampleSet, 'sizes' | 'at'>

export interface ExampleFiles {
  found: TextFiles
  settings: TextInput['settings']
  /** The hashes of the examples to measure. @default all */
  hashes?: number[]
}

export interface AnswerOptions extends ScorerOptions {
  /**
   * The largest number of answers to generate and score with chrF.
   * @default `MOST_GENERATED` if they are long, else none
   */
  answers?: number | undefined
  /** The number of answers to generate for display, whether or not they are scored. @default 0 */
  show?: number | undefined
}

/** The examples whose last answers are generated, and whether those are scored. */
interface AnswerChoice {
  samples: readonly number[]
  isScored: boolean
}

export interface MeasuredExamples extends ExampleScore {
  metrics: ExampleScore['metrics'] & ReturnType<typeof answerMetrics>
  /** The number of generated answers on which the metrics `chrF` and `ended` are based. */
  generated: number | undefined
  weights: string
}

/**
 * Measures a model on every example of some files, except those whose hashes are in `without`.
 * @throws MurmurError see `openExamples`, `openScorer`
 */
export async function evaluateExamples(
  command: TaskContext,
  model: AnyModel,
  init: ExampleFiles & AnswerOptions & Partial<AnswerChoice> & { without?: ReadonlySet<number> },
): Promise<MeasuredExamples & { skipped: number }> {
  const set = await openExamples(command, model, init)
  try {
    const { hashes, found, without } = init
    for (const warning of hashes ? [] : [...found.warnings, ...set.warnings]) command.output.warn(warning)
    const wanted = without?.size ? (hashes ?? set.notes.hashes!).filter(hash => !without.has(hash)) : hashes
    const view = wanted ? commonExamples([set], wanted).views[0]! : set
    const measured = await measureExamples(command, model, view, { ...chooseAnswers(model, view, init), ...init })
    return { ...measured, skipped: (hashes?.length ?? set.sizes.length + set.skipped) - view.sizes.length }
  } finally {
    set.close()
  }
}

/**
 * Opens files of examples, tokenised for a model. The caller closes the set.
 * @throws MurmurError see `ExampleSet.open`
 */
export async function openExamples(
  { output, signal }: TaskContext,
  model: AnyModel,
  { found, settings }: ExampleFiles,
): Promise<ExampleSet> {
  const chat = scoredChat(model.chat)
  const format = isStreamed(model)
    ? await tuningFormat({ ...model.base, chat, ends: model.ends })
    : formatOfModel({ ...model, chat })
  return await showTokenising(output, onProgress => {
    const cache = { directory: trainerFolders().cache, signal, onProgress }
    const { context } = model.model
    const input = { tokenizer: model.tokenizer, format, settings, cache, longestContext: context }
    return ExampleSet.open(found.files, input, context)
  })
}

/**
 * Chooses the examples whose answers are generated: at random, because files are often sorted, but always the same
 * ones.
 */
export function chooseAnswers(model: AnyModel, set: Examples, { answers, show = 0 }: AnswerOptions): AnswerChoice {
  const order = random(0).shuffle([...set.sizes.keys()])
  const isLong = hasLongAnswers(
    model,
    order.slice(0, MOST_GENERATED).map(index => set.at(index)),
  )
  const scored = answers ?? (isLong ? MOST_GENERATED : 0)
  return { samples: order.slice(0, Math.max(scored, show)), isScored: scored > 0 }
}

/**
 * Measures a model's loss and metrics on a set of examples, and shows the progress.
 * @throws MurmurError see `openScorer`
 */
export async function measureExamples(
  command: TaskContext,
  model: AnyModel,
  set: Examples,
  { samples, isScored, ...options }: ScorerOptions & AnswerChoice,
): Promise<MeasuredExamples> {
  const { output, signal, clock } = command
  await using resources = new AsyncDisposableStack()
  const needed = set.sizes.reduce((most, _, index) => Math.max(most, answerContext(set.at(index))), 0)
  const context = Math.min(model.model.context, needed)
  const most = (options.weights ?? defaultWeights(model)) === 'int4' ? BATCH.int4 : BATCH.most
  const fitting = batchedSequences(model, context, Math.min(most, samples.length))
  // A host of --borrow has room for only a few sequences, which it shares with other sites.
  const sequences = fitting < BATCH.least || options.borrow ? 1 : fitting
  const { generator, weights } = await openScorer(command, model, options, context, sequences)
  resources.defer(() => generator.close())
  const view = await output.taskProgress()
  resources.defer(() => view.stop())
  const estimate = timeLeft(clock)
  const onProgress = (done: number, loss: number): void => {
    const ms = estimate(done)
    const left = ms ? `, ${formatDuration(ms)} left` : ''
    view.show(() => [
      `Evaluated ${formatPercent(done)} of ${set.sizes.length} examples, loss ${formatLoss(loss)}${left}`,
    ])
  }
  const score = await scoreExamples({ ...model, generator }, set, signal, { samples, sequences, onProgress })
  const metrics = { ...score.metrics, ...(isScored && answerMetrics(score.answers)) }
  return { ...score, metrics, generated: isScored ? samples.length : undefined, weights }
}

/**
 * Returns those of the `wanted` examples that every set holds with the same number of answers, and a view of them in
 * each set. Sets differ because a model with a shorter context skips some examples, and drops the last turns of others.
 */
export function commonExamples(
  sets: readonly ExampleSet[],
  wanted: readonly number[],
): { hashes: number[]; views: Examples[] } {
  const indexed = sets.map(set => ({ set, indices: new Map(set.notes.hashes!.map((hash, index) => [hash, index])) }))
  const hashes = wanted.filter(hash => {
    const answers = indexed.map(({ set, indices }) => indices.has(hash) && answersOf(set.at(indices.get(hash)!)).length)
    return answers.every(count => count && count === answers[0])
  })
  if (hashes.length === 0)
    throw new MurmurError({ code: 'CORPUS_TOO_SMALL', message: 'No example fits the contexts of all these models' })
  const views = indexed.map(({ set, indices }) => ({
    sizes: hashes.map(hash => set.sizes[indices.get(hash)!]!),
    at: (index: number) => set.at(indices.get(hashes[index]!)!),
  }))
  return { hashes, views }
}

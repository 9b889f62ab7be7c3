import { answersOf, answerText } from '../../compute/data/examples/answers.ts'
import type { ExampleSet } from '../../compute/data/examples/example-set.ts'
import { contentHash, readExamples } from '../../compute/data/examples/read-examples.ts'
import { usage } from '../../core/errors.ts'
import type { AnyModel } from '../../pretrained/streamed-model.ts'
import { streamBase } from '../../run/adapters/adapted-model.ts'
import { storedSitePrompt } from '../../run/adapters/stored-system-message.ts'
import { streamLanguageModel } from '../../run/model/open-language-model.ts'
import type { TaskContext } from '../context.ts'
import { type RunCheckpoint, trainedAmong } from '../data/trained-examples.ts'
import {
  type AnswerOptions,
  chooseAnswers,
  commonExamples,
  type ExampleFiles,
  type MeasuredExamples,
  measureExamples,
  openExamples,
} from '../evaluate/evaluate-examples.ts'
import { type EvaluationOptions, examplesToEvaluate, heldOutExamples } from '../evaluate/evaluation-data.ts'
import { SHARED_ROWS } from '../facts/report-text.ts'
import { fetchShards, modelPath } from '../models/fetch-models.ts'
import { type Comparison, differencesOf } from './comparison.ts'

type CompareOptions = EvaluationOptions & AnswerOptions & { data?: string[] }

interface Candidate {
  name: string
  model: AnyModel
  run?: RunCheckpoint | undefined
}

/**
 * Measures models one after the other, on the examples that all of them can read. A lone fine-tuned run is compared with its base.
 * @throws MurmurError `USAGE` without examples; see `streamLanguageModel`, `measureExamples`
 */
export async function compareModels(
  context: TaskContext,
  names: readonly string[],
  options: CompareOptions,
): Promise<Comparison> {
  const candidates = await openCandidates(context, names, options)
  const first = candidates.find(({ run }) => run)?.run
  const files = await exampleFiles(context, first, options)
  using resources = new DisposableStack()
  const sets: ExampleSet[] = []
  for (const { model, run = first } of candidates) {
    // A run gets the system message that it was trained with, and a pretrained model that of the first run.
    const data = options.set?.some(({ key }) => key === 'data.system') ? undefined : run?.specification.data
    const settings = {
      ...files.settings,
      ...(data?.kind === 'text' && { system: (await storedSitePrompt(run!)).systemMessage ?? data.system }),
    }
    sets.push(resources.adopt(await openExamples(context, model, { ...files, settings }), set => set.close()))
  }
  // Warnings about a run's own files were already given when it trained.
  const warnings = files.hashes ? [] : [files.found, ...sets].flatMap(each => each.warnings)
  for (const warning of new Set(warnings)) context.output.warn(warning)
  const readable = commonExamples(sets, files.hashes ?? sets[0]!.notes.hashes!).hashes
  const unseen = new Set(readable)
  for (const { name, run } of candidates)
    for (const hash of run ? await trainedAmong(context, run, files, { only: unseen, name }) : []) unseen.delete(hash)
  const { hashes, views } = commonExamples(
    sets,
    readable.filter(hash => unseen.has(hash)),
  )
  const choice = chooseAnswers(candidates[0]!.model, views[0]!, options)
  const scores: (MeasuredExamples & { model: string })[] = []
  for (const [i, { name, model }] of candidates.entries()) {
    context.output.line(`Evaluating ${name} ...`)
    scores.push({ ...(await measureExamples(context, model, views[i]!, { ...options, ...choice })), model: name })
  }
  if (first?.specification.sites) context.output.line(SHARED_ROWS)
  const shown = choice.samples
    .slice(0, options.show ?? 0)
    .map(index => ({ hash: hashes[index]!, wanted: answersOf(views[0]!.at(index)) }))
  const prompts = await promptsOf(files, new Map(shown.map(({ hash, wanted }) => [hash, wanted.length])))
  return {
    examples: hashes.length,
    skipped: (files.hashes?.length ?? sets[0]!.sizes.length + sets[0]!.skipped) - hashes.length,
    generated: scores[0]!.generated,
    models: scores.map(({ model, loss, metrics, weights }) => ({ model, validationLoss: loss, metrics, weights })),
    differences: scores.slice(1).flatMap(other => differencesOf(scores[0]!, other, other.model)),
    samples: shown.map(({ hash, wanted }, i) => ({
      prompt: prompts.get(hash)!,
      reference: answerText(candidates[0]!.model, wanted.at(-1)!.answer),
      answers: scores.map(({ answers }) => answers[i]!),
    })),
  }
}

async function openCandidates(
  context: TaskContext,
  names: readonly string[],
  options: CompareOptions,
): Promise<Candidate[]> {
  const { output, signal } = context
  const candidates: Candidate[] = []
  for (const name of names) {
    const path = await modelPath(context, name)
    const model = await streamLanguageModel(
      path,
      { ...options, fetchShards, audience: 'home' },
      ({ message }) => output.warn(message),
      signal,
    )
    candidates.push({ name, model, run: model.run && { ...model.run, path: model.path } })
  }
  const specification = candidates[0]!.run?.specification
  if (names.length === 1 && specification?.base)
    candidates.push({ name: 'base', model: await streamBase(specification) })
  return candidates
}

async function exampleFiles(
  context: TaskContext,
  run: RunCheckpoint | undefined,
  options: CompareOptions,
): Promise<ExampleFiles> {
  const isOwn = run && !options.data && !options.validation
  if (isOwn && options.set?.length) throw usage('--set says how to read --data: name the files too')
  const files = await (isOwn ? heldOutExamples(context, run) : examplesToEvaluate(run, options))
  if (files) return files
  throw usage('Comparing models and generating answers need examples with answers: pass a file of them with --data')
}

/**
 * Returns the prompts of some examples by their hashes, as the files have them, without a chat template.
 * @param wanted for each example's hash, the number of the answer whose prompt is wanted, from 1
 */
async function promptsOf(
  { found, settings }: ExampleFiles,
  wanted: ReadonlyMap<number, number>,
): Promise<Map<number, string>> {
  const prompts = new Map<number, string>()
  for (const file of found.files) {
    for await (const example of readExamples(file, settings)) {
      if (prompts.size === wanted.size) return prompts
      const hash = contentHash(example)
      if (!wanted.has(hash)) continue
      const { turns } = example
      const before = turns.slice(0, turns.indexOf(turns.filter(({ isTrained }) => isTrained)[wanted.get(hash)! - 1]!))
      prompts.set(
        hash,
        before.map(({ role, content }) => (before.length > 1 ? `${role}: ${content}` : content)).join('\n'),
      )
    }
  }
  return prompts
}

import { ExampleSet } from '../compute/data/examples/example-set.ts'
import { formatOfModel } from '../compute/data/text-format.ts'
import type { TextFiles, TextInput } from '../compute/data/text-input.ts'
import { answersOf, type ExampleScore, greedyAnswer, scoreExamples } from '../compute/generate/score-examples.ts'
import { trainerFolders } from '../peer/setup/trainer-folders.ts'
import type { AnyModel } from '../pretrained/streamed-model.ts'
import type { CommandContext } from './command.ts'
import { openScorer, type ScorerOptions } from './open-scorer.ts'
import { showTokenising } from './progress/tokenising.ts'

/** Tokens of a sample answer, and of room for an answer that is tokenised differently. */
const SAMPLE_TOKENS = 16

export interface EvaluateExamplesInit extends ScorerOptions {
  found: TextFiles
  settings: TextInput['settings']
  /** Indices of the examples whose generated answers are returned. @default none */
  samples?: readonly number[]
}

/** Measures a model on every example of some files. @throws MurmurError see `ExampleSet.open`, `openScorer` */
export async function evaluateExamples(
  command: CommandContext,
  model: AnyModel,
  init: EvaluateExamplesInit,
): Promise<ExampleScore & { answers: string[]; weights: string }> {
  const { output, signal } = command
  const { found, settings, samples = [] } = init
  await using resources = new AsyncDisposableStack()
  const set = await showTokenising(output, onProgress => {
    const cache = { directory: trainerFolders().cache, signal, onProgress }
    return ExampleSet.open(
      found.files,
      { tokenizer: model.tokenizer, format: formatOfModel(model), settings, cache },
      model.model.context - 1,
    )
  })
  resources.defer(() => set.close())
  for (const warning of [...found.warnings, ...set.warnings]) output.warn(warning)
  const context = Math.min(model.model.context, set.sizes.reduce((a, b) => Math.max(a, b)) + SAMPLE_TOKENS)
  const { generator, weights } = await openScorer(command, model, init, context)
  resources.defer(() => generator.close())
  const view = await output.taskProgress()
  resources.defer(() => view.stop())
  const answering = { ...model, generator }
  const score = await scoreExamples(answering, set, signal, done =>
    view.show(() => [`Evaluated ${done} of ${set.sizes.length} examples`]),
  )
  const answers: string[] = []
  for (const index of samples)
    answers.push(await greedyAnswer(answering, answersOf(set.at(index))[0]!.prompt, SAMPLE_TOKENS, signal))
  return { ...score, answers, weights }
}

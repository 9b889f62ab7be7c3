import type { OpenData } from '../../compute/data/open-data.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { usage } from '../../core/errors.ts'
import type { AnyModel } from '../../pretrained/streamed-model.ts'
import type { OpenedCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import type { TaskContext } from '../context.ts'
import { commonExamples, type Examples, openExamples } from '../evaluate/evaluate-examples.ts'
import { examplesToEvaluate, heldOutExamples } from '../evaluate/evaluation-data.ts'

/** The most held-out examples that are measured. They are in random order, so the first ones are a fair sample. */
const MOST_HELD_OUT = 1000

interface TestSource {
  run: OpenedCheckpoint
  model: AnyModel
  /** This site's data, as the run split it. */
  split: OpenData
  /** The files of test examples. @default what the run held out */
  data?: string[] | undefined
}

/**
 * Opens the examples on which `murmur compare` scores all its models, without any that this site trained on.
 * @throws MurmurError `USAGE`; see `openExamples`
 */
export async function openTestSet(
  context: TaskContext,
  source: TestSource,
  resources: DisposableStack,
): Promise<Examples & { skipped: number; isText?: true }> {
  const { run, model, split, data } = source
  if (!data && !split.answers) return { ...windowsOf(source), skipped: 0, isText: true }
  const files = await (data ? examplesToEvaluate(run, { data }) : heldOutExamples(context, run))
  if (!files) throw usage('Expected examples with answers in --data, got documents')
  const set = resources.adopt(await openExamples(context, model, files), each => each.close())
  for (const warning of data ? [...files.found.warnings, ...set.warnings] : []) context.output.warn(warning)
  const trained = new Set(split.trainedHashes?.())
  const all = files.hashes?.slice(0, MOST_HELD_OUT) ?? set.notes.hashes!
  const unseen = all.filter(hash => !trained.has(hash))
  if (unseen.length === 0) throw usage('This site trained on all examples in --data: name new ones, or leave it out')
  if (unseen.length < all.length)
    context.output.warn(`Skipped ${all.length - unseen.length} examples that this site trained on`)
  const view = commonExamples([set], unseen).views[0]!
  return { ...view, skipped: all.length - view.sizes.length + (data ? set.skipped : 0) }
}

/** Turns the validation set of a run on documents into examples, one for each window of text. */
function windowsOf({ split, run, model }: TestSource): Examples {
  const { batch } = run.specification
  const windows = split.validation.flatMap(({ inputs }) => {
    const size = inputs!.length / batch
    return Array.from({ length: batch }, (_, row) =>
      [...inputs!.subarray(row * size, (row + 1) * size)].slice(0, model.model.context),
    )
  })
  return {
    sizes: windows.map(({ length }) => length),
    at: index => ({ tokens: windows[index]!, trained: windows[index]!.map((_, i) => i > 0) }),
  }
}

/**
 * Returns a hash that changes with any token of the examples, and with the options. Stored scores hold while it is
 * equal.
 */
export const hashOfTest = (set: Examples, options: object): string =>
  sha256Of(JSON.stringify([options, Array.from(set.sizes, (_, index) => sha256Of(JSON.stringify(set.at(index))))]))

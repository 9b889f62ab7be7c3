import { formatOfModel } from '../../compute/data/chat/text-format.ts'
import { plural } from '../../compute/data/files/invalid-data.ts'
import { detailProbes, type Probe } from '../../compute/data/personal/detail-probes.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { MurmurError } from '../../core/errors.ts'
import type { CompletedDetails } from '../../core/events/personal-details.ts'
import type { AnyModel } from '../../pretrained/streamed-model.ts'
import { streamBase } from '../../run/adapters/adapted-model.ts'
import { isDirectory } from '../../run/checkpoint/open-checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { readRound } from '../../run/checkpoint/stored-rounds.ts'
import { streamLanguageModel } from '../../run/model/open-language-model.ts'
import { readPersonalDetails, writePersonalDetails } from '../../run/own-data/details-record.ts'
import { withReading } from '../../run/own-data/site-data.ts'
import type { TaskContext } from '../context.ts'
import { fetchShards } from '../models/fetch-models.ts'
import { openScorer, type ScorerOptions } from '../models/open-scorer.ts'
import { type EvaluationOptions, evaluationData } from './evaluation-data.ts'

/**
 * Counts the details in a site's data that a run's model and its base complete, and notes that in the run directory.
 * @param isFinal whether to check the final model, which partners hold too, even if the run delivers the one in best/
 * @throws MurmurError `USAGE` for a model of no run on text; see `evaluationData`, `openScorer`
 */
export async function checkDetails(
  context: TaskContext,
  path: string,
  { isFinal = false, ...options }: EvaluationOptions & ScorerOptions & { isFinal?: boolean },
): Promise<CompletedDetails> {
  const { output, signal } = context
  // The record is about the directory's own round, also if that is a trial or unfinished.
  const { checkpoints } = runPaths(path)
  const isRun = await isDirectory(checkpoints)
  const round = isRun && !isFinal ? await readRound(path) : undefined
  const best = round?.delivered === round?.checkpoint ? undefined : round?.delivered
  const checkpoint = best ?? (isRun ? checkpoints : path)
  const model = await streamLanguageModel(
    checkpoint,
    { ...options, fetchShards, audience: 'home' },
    ({ message }) => output.warn(message),
    signal,
  )
  const { run } = model
  const own = run && (await evaluationData({ ...run, path: model.path }, options))
  if (run?.specification.data.kind !== 'text' || !own?.data) {
    const message = `\`--personal-details\` needs a run that trained on your own text, which ${path} is not`
    throw new MurmurError({ code: 'USAGE', message, details: { path } })
  }
  const { specification } = run
  const settings = withReading(run.specification.data, own.reading)
  const found = await findTextFiles(
    { paths: own.data, validationPaths: own.validation, directory: process.cwd() },
    settings,
  )
  const base = specification.base && (await streamBase(specification))
  const input = { tokenizer: model.tokenizer, format: formatOfModel(base ?? model), settings }
  const trained = 'context' in specification.model ? specification.model.context : Infinity
  const details = await detailProbes(found, input, Math.min(trained, model.model.context), signal)
  const completed = {
    of: details.length,
    model: await countCompleted(context, model, details, { ...options, name: 'model' }),
    base: base ? await countCompleted(context, base, details, { ...options, name: 'base' }) : null,
  }
  // The record speaks of a directory's own data. What an earlier model completes must not hide what the final one does.
  const record = !options.data && (await readPersonalDetails(path))
  if (record && !(best && record.completed)) await writePersonalDetails(path, { ...record, completed })
  return completed
}

async function countCompleted(
  context: TaskContext,
  model: AnyModel,
  details: readonly Probe[][],
  { name, ...options }: ScorerOptions & { name: string },
): Promise<number> {
  if (details.length === 0) return 0
  await using resources = new AsyncDisposableStack()
  const longest = Math.max(...details.flat().map(({ tokens }) => tokens.length))
  const { generator } = await openScorer(context, model, options, longest)
  resources.defer(() => generator.close())
  const view = resources.adopt(await context.output.taskProgress(), each => each.stop())
  let completed = 0
  for (const [done, probes] of details.entries()) {
    view.show(() => [`Checking the ${name} for personal details: ${done} of ${details.length}`])
    for (const { tokens, first } of probes) {
      // Greedy decoding writes a detail exactly if each of its tokens is the most probable after those before it.
      const reviewed = await generator.review(tokens, first, context.signal)
      if (tokens.slice(first).some((token, i) => token !== reviewed[i]!.best)) continue
      completed++
      break
    }
  }
  return completed
}

export function completedText({ of, model, base }: CompletedDetails): string {
  if (of === 0) return "Found no personal details to try in this site's training data"
  const counts = `The model completes ${model} of ${plural(of, 'personal detail')} tried from this site's data${base === null ? '' : `, its base ${base}`}`
  return model > (base ?? 0)
    ? `${counts}. Whoever has the model can read them out: train anew, in another directory, with --redact`
    : counts
}

import { MurmurError } from '../../core/errors.ts'
import type { AnyModel } from '../../pretrained/streamed-model.ts'
import { streamAdapted } from '../adapters/adapted-model.ts'
import { storedSitePrompt } from '../adapters/stored-system-message.ts'
import { type ExpertChoice, onePath } from '../checkpoint/checkpoint-experts.ts'
import { type ModelPlaces, textModel } from '../checkpoint/checkpoint-model.ts'
import { withAllShards } from '../checkpoint/checkpoint-shards.ts'
import type { FetchShards } from '../checkpoint/complete-model.ts'
import type { ModelUse } from '../checkpoint/model-audience.ts'
import { holdsExpert, type OpenedCheckpoint, openForUse } from '../checkpoint/open-checkpoint.ts'
import { sharingOf } from '../checkpoint/sharing.ts'
import { runLanguageModel } from './run-language-model.ts'

export interface CheckpointPlaces extends ModelPlaces, ExpertChoice {}

interface Components {
  fetchShards: FetchShards
  onProblem: (problem: MurmurError) => void
}

/**
 * Opens a language model that murmur trained, from a run directory, a folder of checkpoints or one checkpoint. The
 * result has one of the model's experts, and all its stages or slices.
 * @throws MurmurError `USAGE` if it is no language model, or lacks shards; see `openForUse`
 */
export async function openCheckpointModel(
  { fetchShards, onProblem }: Components,
  path: string,
  places: CheckpointPlaces & ModelUse,
  signal: AbortSignal,
): Promise<AnyModel & { path: string; step: number; run: Pick<OpenedCheckpoint, 'specification' | 'tokenizer'> }> {
  const found = await openForUse(path, onProblem, places)
  const whole = await withAllShards({ fetchShards }, found, places.from, signal)
  const opened = await onePath({ fetchShards }, whole, places, signal)
  const { path: from, specification, state, tokenizer } = opened
  const run = { specification, tokenizer }
  if (specification.model.kind === 'adapter') return { ...(await streamAdapted(opened)), step: state.step, run }
  const text = await textModel(opened, places)
  if (!text) throw noText(from, specification.model.kind)
  return {
    ...runLanguageModel(specification, text, await storedSitePrompt(opened)),
    siteExpert: holdsExpert(opened),
    sharedWith: await sharingOf(opened),
    path: from,
    step: state.step,
    run,
  }
}

function noText(path: string, kind: string): MurmurError {
  const message = `Expected a checkpoint of a language model, such as gpt, got one of kind ${kind}`
  return new MurmurError({ code: 'USAGE', message, details: { path, kind } })
}

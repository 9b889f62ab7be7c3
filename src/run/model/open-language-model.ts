import type { MurmurError } from '../../core/errors.ts'
import { describeForeignModel } from '../../pretrained/foreign-model.ts'
import { describePeft } from '../../pretrained/huggingface/read-peft.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { unsharedExpert } from '../../pretrained/model-marks.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { type AnyModel, isStreamed, loadWhole, streamModel } from '../../pretrained/streamed-model.ts'
import type { FetchShards } from '../checkpoint/complete-model.ts'
import { type ModelUse, withholdsExpert } from '../checkpoint/model-audience.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import type { CheckpointPlaces } from './checkpoint-language-model.ts'

/** Whom a model is for, and where to find what a model's own files may lack, such as other stages or experts. */
export interface LanguageModelPlaces extends CheckpointPlaces, Omit<ModelUse, 'expert'> {
  /** Reaches a swarm, where `from` is an invitation. */
  fetchShards: FetchShards
}

export type OpenedLanguageModel = LanguageModel & ModelOrigin

export interface ModelOrigin {
  /** The file or folder that its parameters come from. */
  readonly path: string
  /** The number of steps that it was trained for, if it is a checkpoint. */
  readonly step?: number
  /** The run that trained the model, if it is a checkpoint. */
  readonly run?: Pick<OpenedCheckpoint, 'specification' | 'tokenizer'>
}

/**
 * Opens a language model: a run directory, a checkpoint, a folder of Hugging Face's transformers or PEFT, or a GGUF file. The weights of a
 * pretrained or fine-tuned one stay in their files.
 * @param onProblem called for what was passed over, such as a damaged checkpoint
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; `USAGE` for a model of something else than text,
 * and for one that has a site's expert in its weights but is meant for other peers
 */
export async function streamLanguageModel(...source: Parameters<typeof streamAny>): Promise<AnyModel & ModelOrigin> {
  const [path, use] = source
  const model = await streamAny(...source)
  if (model.siteExpert && withholdsExpert(use)) throw unsharedExpert(path)
  return model
}

async function streamAny(
  path: string,
  { fetchShards, ...places }: LanguageModelPlaces,
  onProblem: (problem: MurmurError) => void,
  signal: AbortSignal,
  fetching: Omit<FetchInit, 'signal'> = {},
): Promise<AnyModel & ModelOrigin> {
  const peft = await describePeft(path)
  if (peft) return await (await import('../adapters/adapted-model.ts')).streamPeft(peft, { ...fetching, signal })
  const foreign = await describeForeignModel(path)
  if (foreign) return await streamModel(foreign)
  // A run's specification imports every algorithm and data reader, none of which a pretrained model needs.
  const { openCheckpointModel } = await import('./checkpoint-language-model.ts')
  return await openCheckpointModel({ fetchShards, onProblem }, path, places, signal)
}

/** Like `streamLanguageModel`, but loads all weights into memory as float32. */
export async function openLanguageModel(
  ...source: Parameters<typeof streamLanguageModel>
): Promise<OpenedLanguageModel> {
  const model = await streamLanguageModel(...source)
  return isStreamed(model) ? { ...(await loadWhole(model)), path: model.path } : model
}

import type { MurmurError } from '../../core/errors.ts'
import { describeForeignModel } from '../../pretrained/foreign-model.ts'
import { describePeft } from '../../pretrained/huggingface/read-peft.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { type AnyModel, isStreamed, loadWhole, streamModel } from '../../pretrained/streamed-model.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import type { FetchShards } from '../checkpoint/shard-source.ts'
import type { CheckpointPlaces } from './checkpoint-language-model.ts'

/** Where to find what a model's own files may lack, such as other stages or experts. */
export interface LanguageModelPlaces extends CheckpointPlaces {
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
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; `USAGE` for a model of something else than text
 */
export async function streamLanguageModel(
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

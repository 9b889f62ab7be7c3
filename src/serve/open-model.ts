import type { WeightFormat } from '../compute/decoder/weight-format.ts'
import { usage } from '../core/errors.ts'
import type { FetchInit } from '../pretrained/model-progress.ts'
import type { CheckpointPlaces } from '../run/model/checkpoint-language-model.ts'
import { openGeneratingModel } from '../run/model/open-generating-model.ts'
import { findModel } from '../run/model-files/find-model.ts'
import { requireInteger } from './generate.ts'
import { type ServedModel, servedModel } from './served-model.ts'

/** The options of `openModel`. `signal` stops the download and the opening. `from` takes run directories. */
export interface OpenModelInit extends Partial<FetchInit>, CheckpointPlaces {
  /** How the weights are held in memory. @default int8, or float32 for a model without a KV cache */
  weights?: WeightFormat
  /** The number of threads that compute. @default 1 */
  threads?: number
  /** The longest sequence, in tokens. @default the model's */
  context?: number
  /** The number of requests that are computed in one batch; more wait their turn. @default 4 */
  parallel?: number
}

/** A model for `generate`. Close it, or declare it with `await using`. */
export interface OpenedModel
  extends Omit<ServedModel, 'escalation' | 'version' | 'hold' | 'checkLenders'>,
    AsyncDisposable {
  /** Frees its thread and memory. Idempotent. */
  close(): Promise<void>
}

/**
 * Opens a language model.
 * @param name a Hub name (`owner/name[@revision][:file.gguf]`), a transformers folder, a GGUF file, a run directory or a checkpoint
 * @throws MurmurError `MODEL_MISSING`, `MODEL_GATED`, `DOWNLOAD_FAILED`, `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`,
 *   `USAGE`; the signal's reason
 */
export async function openModel(name: string, init: OpenModelInit = {}): Promise<OpenedModel> {
  const { weights, threads, context, parallel = 4, onWarning, signal = new AbortController().signal } = init
  for (const [option, value] of Object.entries({ threads, context, parallel })) requireInteger(option, value ?? 1, 1)
  signal.throwIfAborted()
  const path = await findModel(name, { ...init, signal })
  const onNotice = ({ message }: { message: string }) => onWarning?.(message)
  const sizes = { weights, threads, context, sequences: parallel }
  const { opened, generator } = await openGeneratingModel(
    path,
    { ...init, fetchShards, audience: 'home' },
    { ...sizes, signal, onNotice, onWarning, onProgress: init.onProgress },
  )
  const close = () => generator.close()
  return { ...servedModel(opened, generator), close, [Symbol.asyncDispose]: close }
}

async function fetchShards(): Promise<never> {
  throw usage('Expected run directories in `from`, got an invitation: `murmur snapshot` copies the model of a swarm')
}

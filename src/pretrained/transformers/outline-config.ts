import { type ModelOutline, outlineSchema } from '../../compute/models/outline.ts'
import { askPython } from '../../compute/pytorch/python-worker.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { Config } from '../architectures/architecture.ts'
import { withPlainNumbers } from '../huggingface/config-floats.ts'
import { requireSupportedConfig, requireUnquantized } from '../huggingface/supported-config.ts'
import { invalidModel } from '../invalid-model.ts'
import { readFields } from '../read-fields.ts'

/**
 * The latest answer, cached because a model is described both when it is downloaded and when it is opened, and
 * importing transformers takes seconds.
 */
let latest: { json: string; outline: ModelOutline } | undefined

/**
 * Asks transformers, in Python, for the *outline* of a model whose config.json the built-in engine refuses: its sizes
 * and linear layers.
 * @param path the model's path, for messages
 * @param tagged the config, as `readTaggedConfig` returns it
 * @returns undefined if the engine computes the model
 * @throws MurmurError `CHECKPOINT_INVALID` if neither does
 */
export async function outlineConfig(
  path: string,
  tagged: Config,
  signal?: AbortSignal,
): Promise<ModelOutline | undefined> {
  const config = withPlainNumbers(tagged)
  requireUnquantized(path, config)
  try {
    requireSupportedConfig(path, config)
    return undefined
  } catch (refusal) {
    if (!isErrorCode(refusal, 'CHECKPOINT_INVALID') || typeof config.model_type !== 'string') throw refusal
    const json = JSON.stringify(tagged)
    if (latest?.json === json) return latest.outline
    const values = await askOutline(config, tagged, signal).catch((error: unknown) => {
      if (signal?.aborted || !(error instanceof MurmurError)) throw error
      throw invalidModel(
        path,
        error.code === 'CHECKPOINT_INVALID' ? error.message : `${refusal.details.problem}. ${error.message}`,
        error,
      )
    })
    latest = { json, outline: readFields(outlineSchema, { path, values }) }
    return latest.outline
  }
}

/**
 * Asks with plain numbers first, and with tagged floats only if that fails. A config that works with integers for its
 * whole floats is stored that way, so that the model's hash stays the same.
 */
async function askOutline(plain: Config, tagged: Config, signal: AbortSignal | undefined): Promise<Config> {
  try {
    return await askPython<Config>('outline', { config: plain }, signal)
  } catch (error) {
    if (signal?.aborted || JSON.stringify(plain) === JSON.stringify(tagged)) throw error
    return { ...(await askPython<Config>('outline', { config: tagged }, signal)), needsFloats: true }
  }
}

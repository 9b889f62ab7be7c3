import { type FileHandle, open, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type ModelConfig, mixtureOf } from '../../compute/models/registry.ts'
import { MurmurError } from '../../core/errors.ts'
import { rawBytes } from '../../core/raw-bytes.ts'
import { replaceFile } from '../../core/replace-file.ts'
import { makeDirectory, storageError, syncDirectory } from '../../core/storage.ts'
import { architectureOf } from '../architectures/architectures.ts'
import { encodeHeader, type StoredTensor } from './safetensors.ts'

/** Tensors whose values lie one after the other. */
export interface FlatWeights {
  tensors: readonly StoredTensor[]
  parameters: Float32Array
}

export interface HuggingFaceModel {
  model: ModelConfig
  state: FlatWeights
  /** Content of the tokenizer.json. */
  tokenizer: Uint8Array
  /** The token that ends a text, where the tokenizer has one. */
  endOfText?: number
}

/** Files of the folder, in the order in which they are written: where the last one is, all are. */
const FILES = { tokenizer: 'tokenizer.json', tokenizerConfig: 'tokenizer_config.json', config: 'config.json' }
const WEIGHTS = 'model.safetensors'

/**
 * Writes a folder that `AutoModelForCausalLM.from_pretrained` and `AutoTokenizer.from_pretrained` of transformers load.
 * @returns the paths written
 * @throws MurmurError `USAGE` for a model that transformers does not have, `STORAGE_FAILED`
 */
export async function writeHuggingFace(directory: string, content: HuggingFaceModel): Promise<string[]> {
  const { model, state, tokenizer, endOfText = null } = content
  const architecture = architectureOf(model.kind)
  if (!architecture || !('context' in model)) {
    const message = `Expected a checkpoint of a gpt or llama, which transformers loads, got one of kind ${model.kind}`
    throw new MurmurError({ code: 'USAGE', message, details: { kind: model.kind } })
  }
  if (mixtureOf(model)) {
    const message =
      'Expected a model whose tokens all pass the same layers, which GPT-2 has: a mixture can be exported as ONNX'
    throw new MurmurError({ code: 'USAGE', message, details: { route: 'token' } })
  }
  if ('pruned' in model && model.pruned) {
    const message =
      'Expected a model whose blocks are alike, which transformers loads: a pruned one can be exported as ONNX'
    throw new MurmurError({ code: 'USAGE', message })
  }
  const config = {
    ...architecture.write(model),
    vocab_size: state.tensors.find(({ name }) => name === architecture.embedding)?.shape[0],
    initializer_range: 0.02,
    tie_word_embeddings: !state.tensors.some(({ name }) => name === 'lm_head.weight'),
    bos_token_id: endOfText,
    eos_token_id: endOfText,
    torch_dtype: 'float32',
  }
  const texts = {
    [FILES.tokenizer]: tokenizer,
    [FILES.tokenizerConfig]: json({
      tokenizer_class: 'PreTrainedTokenizerFast',
      model_max_length: model.context,
      clean_up_tokenization_spaces: false,
    }),
    [FILES.config]: json(config),
  }
  try {
    await makeDirectory(directory)
    for (const [name, text] of Object.entries(texts)) {
      await replaceFile(join(directory, name), path => writeFile(path, text, { flush: true }))
    }
    await replaceFile(join(directory, WEIGHTS), path => writeWeights(path, state))
    await syncDirectory(directory)
  } catch (error) {
    throw storageError('write the model to', directory, error)
  }
  return [...Object.keys(texts), WEIGHTS].map(name => join(directory, name))
}

/** A safetensors file for Hugging Face's libraries. */
export async function writeWeights(path: string, { tensors, parameters }: FlatWeights): Promise<void> {
  let file: FileHandle | undefined
  try {
    file = await open(path, 'w')
    await file.writeFile(encodeHeader({ tensors, metadata: { format: 'pt' } }))
    await file.writeFile(rawBytes(parameters))
    await file.sync()
  } finally {
    await file?.close()
  }
}

function json(value: object): Uint8Array {
  return Buffer.from(`${JSON.stringify(value, null, 2)}\n`)
}

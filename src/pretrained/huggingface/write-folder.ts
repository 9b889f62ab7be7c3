import { plainChat } from '../../compute/data/chat/chat-template.ts'
import { type ModelConfig, mixtureOf } from '../../compute/models/registry.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { requireArchitecture } from '../architectures/architectures.ts'
import type { ModelMarks } from '../model-marks.ts'
import type { StagedFiles } from '../staged-files.ts'
import { type TokenRoles, tokenIdConfig, tokenizerFiles } from './tokenizer-files.ts'
import {
  type FlatWeights,
  type FloatDtype,
  jsonFile,
  type StreamedWeights,
  weightsFile,
  writeFiles,
} from './write-files.ts'

export interface HuggingFaceModel {
  model: ModelConfig
  state: (FlatWeights | StreamedWeights) & ModelMarks
  /** @default 'float32' */
  dtype?: FloatDtype
  /** The content of the tokenizer.json. */
  tokenizer: Uint8Array
  /** @default no template and no special tokens */
  roles?: Partial<TokenRoles>
}

/**
 * Writes a folder that `AutoModelForCausalLM.from_pretrained` and `AutoTokenizer.from_pretrained` of transformers load.
 * @returns the paths written
 * @throws MurmurError `USAGE` for a model that transformers does not have, `STORAGE_FAILED`
 */
export async function writeHuggingFace(
  directory: string,
  content: HuggingFaceModel,
  signal?: AbortSignal,
  staged?: StagedFiles,
): Promise<string[]> {
  const { model, state, tokenizer, dtype = 'float32' } = content
  const roles = { chat: plainChat, begins: [], ends: [], ...content.roles }
  if (model.kind !== 'gpt' && model.kind !== 'llama') {
    const message = `Expected a checkpoint of a gpt or llama, which transformers loads, got one of kind ${model.kind}`
    throw new MurmurError({ code: 'USAGE', message, details: { kind: model.kind } })
  }
  if (mixtureOf(model)) {
    const message = 'transformers cannot load this mixture of experts: export it with --onnx'
    throw new MurmurError({ code: 'USAGE', message, details: { route: 'token' } })
  }
  if (model.pruned)
    throw usage('transformers cannot load a pruned model, whose blocks differ in size: export it with --onnx')
  const architecture = requireArchitecture(model)
  const config = {
    ...architecture.write(model),
    vocab_size: state.tensors.find(({ name }) => name === architecture.embedding)?.shape[0],
    initializer_range: 0.02,
    tie_word_embeddings: !state.tensors.some(({ name }) => name === 'lm_head.weight'),
    ...tokenIdConfig(roles),
    torch_dtype: dtype,
  }
  const files = {
    ...tokenizerFiles(tokenizer, roles, model.context),
    'config.json': jsonFile(config),
    'model.safetensors': weightsFile(state, architecture.gainOffset, dtype),
  }
  return await writeFiles(directory, files, signal, staged)
}

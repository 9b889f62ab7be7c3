import type { AdapterSettings } from '../../compute/models/adapter.ts'
import type { ModelOutline } from '../../compute/models/outline.ts'
import { architectures } from '../architectures/architectures.ts'
import type { ModelMarks } from '../model-marks.ts'
import type { StagedFiles } from '../staged-files.ts'
import { type FlatWeights, type FolderFiles, jsonFile, weightsFile, writeFiles } from './write-files.ts'

/** What `from_pretrained` of transformers loads the base from. */
export interface PeftBase {
  /** A repository on the Hub, or a folder. */
  name: string
  revision?: string
}

export interface PeftAdapter extends ModelMarks {
  settings: AdapterSettings
  state: FlatWeights
  /** The kind of the base; undefined if the engine lacks its architecture. */
  kind: 'gpt' | 'llama' | undefined
  /** The factor by which the base multiplies its token embeddings. @default 1 */
  embeddingScale?: number | undefined
  base?: PeftBase | undefined
  /** The other names of the layers, if the base's config.json names a class that has such. */
  declared?: ModelOutline['declared']
  /** The tokenizer's files, since the adapter's chat template may differ from the base's. */
  tokenizer?: FolderFiles
}

/**
 * Writes a folder that `PeftModel.from_pretrained(base, folder)` of Hugging Face's PEFT loads.
 * @returns the paths written
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writePeft(
  directory: string,
  adapter: PeftAdapter,
  signal?: AbortSignal,
  staged?: StagedFiles,
): Promise<string[]> {
  const { settings, base, tokenizer, siteExpert, sharedWith } = adapter
  const { config, weights } = settings.virtualTokens ? promptTuning(adapter) : lora(adapter)
  const files = {
    ...tokenizer,
    // The mark is not in adapter_config.json, because PEFT warns of unknown keys there.
    'adapter_model.safetensors': weightsFile({ ...weights, siteExpert, sharedWith }),
    'adapter_config.json': jsonFile({
      task_type: 'CAUSAL_LM',
      base_model_name_or_path: base?.name ?? null,
      revision: base?.revision ?? null,
      ...config,
    }),
  }
  return await writeFiles(directory, files, signal, staged)
}

interface PeftMethod {
  config: object
  weights: FlatWeights
}

function promptTuning({ state: { tensors, parameters }, embeddingScale = 1 }: PeftAdapter): PeftMethod {
  const [count, width] = tensors[0]!.shape
  return {
    config: { peft_type: 'PROMPT_TUNING', num_virtual_tokens: count, token_dim: width, num_transformer_submodules: 1 },
    // PEFT inserts the prompt after the base has scaled its embeddings.
    weights: { tensors, parameters: parameters.map(value => value * embeddingScale) },
  }
}

/**
 * Lists every tensor under both of its names. PEFT takes those that fit the class in which the base was loaded, and
 * passes over the others.
 */
function underBothNames(
  { tensors, parameters }: FlatWeights,
  { prefix, replaces }: NonNullable<PeftAdapter['declared']>,
): FlatWeights {
  const twice = new Float32Array(2 * parameters.length)
  twice.set(parameters)
  twice.set(parameters, parameters.length)
  const renamed = tensors.map(({ name, shape }) => ({ name: prefix + name.slice(replaces.length), shape }))
  return { tensors: [...renamed, ...tensors], parameters: twice }
}

function lora({ settings, state: own, kind, declared }: PeftAdapter): PeftMethod {
  const state = declared ? underBothNames(own, declared) : own
  // Architectures of one kind name their tensors alike.
  const { peft } = architectures.find(architecture => architecture.kind === (kind ?? 'llama'))!
  // A last name alone might also match a vision tower or experts.
  const target = kind ? /[^.]+(?=\.lora_A)/ : /.+(?=\.lora_A)/
  const config = {
    peft_type: 'LORA',
    r: settings.rank,
    lora_alpha: settings.alpha,
    lora_dropout: 0,
    target_modules: [...new Set(state.tensors.flatMap(({ name }) => target.exec(name) ?? []))],
    fan_in_fan_out: peft.isInputsFirst,
    bias: 'none',
  }
  const tensors = state.tensors.map(({ name, shape }) => ({ name: peft.prefix + name, shape }))
  return { config, weights: { tensors, parameters: state.parameters } }
}

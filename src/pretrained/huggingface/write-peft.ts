import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { architectures } from '../architectures/architectures.ts'
import { type FlatWeights, type FolderFiles, jsonFile, weightsFile, writeFiles } from './write-files.ts'

/** What `from_pretrained` of transformers loads the base from. */
export interface PeftBase {
  /** A repository on the Hub, or a folder. */
  name: string
  revision?: string
}

export interface PeftAdapter {
  settings: AdapterSettings
  state: FlatWeights
  /** Of its base. */
  kind: 'gpt' | 'llama'
  base?: PeftBase | undefined
  /** Its chat template may differ from the base's. */
  tokenizer?: FolderFiles
}

/**
 * Writes a folder that `PeftModel.from_pretrained(base, folder)` of Hugging Face's PEFT loads.
 * @returns the paths written
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writePeft(directory: string, adapter: PeftAdapter, signal?: AbortSignal): Promise<string[]> {
  const { settings, state, kind, base, tokenizer } = adapter
  // Architectures of one kind name their tensors alike.
  const { peft } = architectures.find(architecture => architecture.kind === kind)!
  const config = {
    peft_type: 'LORA',
    task_type: 'CAUSAL_LM',
    base_model_name_or_path: base?.name ?? null,
    revision: base?.revision ?? null,
    r: settings.rank,
    lora_alpha: settings.alpha,
    lora_dropout: 0,
    target_modules: [...new Set(state.tensors.flatMap(({ name }) => /[^.]+(?=\.lora_A)/.exec(name) ?? []))],
    fan_in_fan_out: peft.isInputsFirst,
    bias: 'none',
  }
  const tensors = state.tensors.map(({ name, shape }) => ({ name: peft.prefix + name, shape }))
  const files = {
    ...tokenizer,
    'adapter_model.safetensors': weightsFile({ tensors, parameters: state.parameters }),
    'adapter_config.json': jsonFile(config),
  }
  return await writeFiles(directory, files, signal)
}

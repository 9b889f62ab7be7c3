import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AdapterSettings } from '../../compute/models/adapter.ts'
import { replaceFile } from '../../core/replace-file.ts'
import { makeDirectory, storageError, syncDirectory } from '../../core/storage.ts'
import { type FlatWeights, writeWeights } from './write-folder.ts'

export interface PeftAdapter {
  settings: AdapterSettings
  state: FlatWeights
  /** Of its base. */
  kind: 'gpt' | 'llama'
}

/** What PEFT puts in front of a tensor's name in transformers' GPT-2 and Llama. */
const PREFIXES = { gpt: 'base_model.model.transformer.', llama: 'base_model.model.' }

/**
 * Writes a folder that `PeftModel.from_pretrained(base, folder)` of Hugging Face's PEFT loads.
 * @returns the paths written
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writePeft(directory: string, { settings, state, kind }: PeftAdapter): Promise<string[]> {
  const config = {
    peft_type: 'LORA',
    task_type: 'CAUSAL_LM',
    base_model_name_or_path: null,
    r: settings.rank,
    lora_alpha: settings.alpha,
    lora_dropout: 0,
    target_modules: [...new Set(state.tensors.flatMap(({ name }) => /[^.]+(?=\.lora_A)/.exec(name) ?? []))],
    fan_in_fan_out: kind === 'gpt',
    bias: 'none',
  }
  const tensors = state.tensors.map(({ name, shape }) => ({ name: PREFIXES[kind] + name, shape }))
  const [weights, description] = ['adapter_model.safetensors', 'adapter_config.json'].map(name => join(directory, name))
  try {
    await makeDirectory(directory)
    await replaceFile(weights!, path => writeWeights(path, { tensors, parameters: state.parameters }))
    const text = `${JSON.stringify(config, null, 2)}\n`
    await replaceFile(description!, path => writeFile(path, text, { flush: true }))
    await syncDirectory(directory)
  } catch (error) {
    throw storageError('write the adapter to', directory, error)
  }
  return [weights!, description!]
}

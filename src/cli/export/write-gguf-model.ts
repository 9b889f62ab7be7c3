import { stat } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import type { GgufWeightFormat } from '../../compute/weights/tensor-format.ts'
import { ollamaModelfile } from '../../pretrained/gguf/ollama-modelfile.ts'
import { planGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import { writeFiles } from '../../pretrained/huggingface/write-files.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { CommandContext } from '../command.ts'

export interface WrittenGguf {
  path: string
  bytes: number
  weights: GgufWeightFormat
  /** The path for `ollama create -f`. */
  modelfile: string | undefined
}

export const modelfileOf = (gguf: string): string => `${gguf.replace(/\.gguf$/i, '')}.Modelfile`

/** Writes a model for llama.cpp, and beside it what Ollama needs too. */
export async function writeGgufModel(
  { output, signal }: CommandContext,
  path: string,
  model: LanguageModel,
  weights: GgufWeightFormat,
): Promise<WrittenGguf> {
  const planned = await planGguf(model, weights)
  for (const warning of planned.warnings) output.warn(warning)
  await writeGguf(path, planned, signal)
  const content = ollamaModelfile(basename(path), model) ?? null
  if (content === null) output.warn('No Modelfile can be derived for this model: for Ollama, write one with a TEMPLATE')
  const [modelfile] = await writeFiles(dirname(path), { [basename(modelfileOf(path))]: content }, signal)
  return { path, bytes: (await stat(path)).size, weights, modelfile }
}

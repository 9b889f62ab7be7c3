import { basename, dirname } from 'node:path'
import type { GgufWeightFormat } from '../../compute/weights/tensor-format.ts'
import { padding } from '../../pretrained/gguf/header-bytes.ts'
import { ollamaContext, ollamaModelfile } from '../../pretrained/gguf/ollama-modelfile.ts'
import { planGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import { writeFiles } from '../../pretrained/huggingface/write-files.ts'
import type { StagedFiles } from '../../pretrained/staged-files.ts'
import { type AnyModel, isStreamed } from '../../pretrained/streamed-model.ts'
import type { TaskContext } from '../context.ts'
import { checkGguf, checkModelfile } from './check-prompts.ts'

export interface WrittenGguf {
  path: string
  bytes: number
  weights: GgufWeightFormat
  /** The path of the Modelfile for `ollama create -f`; undefined if none can be derived. */
  modelfile: string | undefined
}

export const modelfileOf = (gguf: string): string => `${gguf.replace(/\.gguf$/i, '')}.Modelfile`

/** Writes a GGUF file for llama.cpp, and beside it the Modelfile that Ollama needs. */
export async function writeGgufModel(
  { output, signal }: TaskContext,
  path: string,
  model: AnyModel,
  { weights, trainedContext }: { weights: GgufWeightFormat; trainedContext?: number | undefined },
  staged: StagedFiles,
): Promise<WrittenGguf> {
  const planned = await planGguf(model, weights)
  for (const warning of planned.warnings) output.warn(warning)
  if (weights === 'int4' && isStreamed(model) && model.lora)
    output.warn('Rounding to int4 can erase much of what the adapter learned: evaluate the file, or use --weights int8')
  await writeGguf(path, planned, signal, staged)
  const ollama = ollamaModelfile(
    basename(path),
    model,
    trainedContext && ollamaContext(trainedContext, model.model.context),
  )
  const content = ollama?.content ?? null
  staged.afterwards(() => checkGguf(output, path, model.chat))
  if (ollama) checkModelfile(output, modelfileOf(path), model.chat, ollama.chat)
  if (content === null) output.warn('No Modelfile can be derived for this model: for Ollama, write one with a TEMPLATE')
  const [modelfile] = await writeFiles(dirname(path), { [basename(modelfileOf(path))]: content }, signal, staged)
  const bytes = planned.tensors.reduce((sum, { bytes }) => sum + bytes + padding(bytes).length, planned.header.length)
  return { path, bytes, weights, modelfile }
}

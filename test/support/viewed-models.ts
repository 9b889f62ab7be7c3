import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ModelConfig } from '../../src/compute/models/registry.ts'
import { withGgufFile } from '../../src/pretrained/gguf/gguf-file.ts'
import { elementBytes, elements, encodeHeader } from '../../src/pretrained/huggingface/safetensors.ts'
import { readAll } from '../../src/pretrained/huggingface/safetensors-file.ts'
import { findTensors, INDEX } from '../../src/pretrained/huggingface/weight-files.ts'
import type { FloatDtype } from '../../src/pretrained/huggingface/write-files.ts'
import { writeHuggingFace } from '../../src/pretrained/huggingface/write-folder.ts'
import { ModelCache } from '../../src/run/model-files/model-cache.ts'
import { folderWith } from './data-files.ts'
import { randomLanguageModel } from './random-language-model.ts'
import { STOP, sentencePieceJson } from './tiny-model-folder.ts'

/** A cache that makes a view of a model of any size, as on a file system with clones. */
export const linkingCache = (directory = folderWith({})): ModelCache =>
  new ModelCache(directory, undefined, { leastViewed: 1, clone: copyFile })

/** Writes a Hugging Face folder of a random model. */
export async function savedFolder(
  model: ModelConfig,
  dtype: FloatDtype,
  change: (value: number, index: number) => number = value => value,
  folder = folderWith({}),
): Promise<string> {
  const { memory } = await randomLanguageModel(model, STOP + 1)
  const state = { tensors: memory.layout.tensors, parameters: memory.parameters.map(change) }
  await writeHuggingFace(folder, { model, state, dtype, tokenizer: Buffer.from(JSON.stringify(sentencePieceJson())) })
  return folder
}

/** Deals a folder's tensors out to three files. */
export async function shardWeights(folder: string): Promise<void> {
  const { file, tensors } = await findTensors(folder)
  const whole = readFileSync(file)
  const nameOf = (index: number): string => `model-${index % 3}.safetensors`
  for (const [name, own] of Map.groupBy(tensors, (_, i) => nameOf(i))) {
    const values = own.map(({ begin, dtype, shape }) =>
      whole.subarray(begin, begin + elementBytes[dtype] * elements(shape)),
    )
    writeFileSync(join(folder, name), Buffer.concat([encodeHeader({ tensors: own, metadata: {} }), ...values]))
  }
  const weight_map = Object.fromEntries(tensors.map(({ name }, i) => [name, nameOf(i)]))
  writeFileSync(join(folder, INDEX), JSON.stringify({ weight_map }))
  rmSync(file)
}

/** Reads the GGUF file that a path stands for, in steps that fit no row. */
export const ggufBytes = (path: string): Promise<Buffer> =>
  withGgufFile(path, async file => {
    const bytes = Buffer.alloc((await file.stat()).size)
    for (let at = 0; at < bytes.length; at += 9973) await readAll(file, bytes.subarray(at, at + 9973), at, path)
    return bytes
  })

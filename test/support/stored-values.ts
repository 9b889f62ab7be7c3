import { createHash } from 'node:crypto'
import { open, readFile } from 'node:fs/promises'
import { createEngine } from '../../src/compute/engine/create-engine.ts'
import { readGgufHeader } from '../../src/pretrained/gguf/gguf-header.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'

/** Every 97th logit of a stored model for a short text: some of each position. */
export async function someLogits(path: string, from?: string[]): Promise<number[]> {
  const prompt = 'The ferry leaves'
  const fail = (cause: unknown): never => {
    throw cause
  }
  const places = { fetchShards: fail, from, prompt }
  const { model, memory, tokenizer } = await openLanguageModel(
    path,
    { ...places, audience: 'home' },
    fail,
    new AbortController().signal,
  )
  const inputs = Int32Array.from(tokenizer.encode(prompt))
  const engine = await createEngine({ backend: 'cpu', threads: 1 })
  const graph = await engine.compileInference(
    (parameters, batch) => model.logits(parameters, batch.inputs!),
    [{ name: 'inputs', shape: [1, inputs.length], dtype: 'int32' }],
    memory,
  )
  const [logits] = await graph.run({ inputs })
  const some = [...logits!].filter((_, i) => i % 97 === 0)
  await graph.release()
  return some
}

/** Hashes a safetensors file as it is without the mark of its audience, which the pinned files lack. */
export async function unmarkedHash(path: string): Promise<string> {
  const bytes = await readFile(path)
  const end = 8 + bytes.readUInt32LE(0)
  const json = bytes
    .toString('utf8', 8, end)
    .trimEnd()
    .replace(/,"murmuration\.shared_with":"\w+"/, '')
  const header = json.padEnd(8 * Math.ceil(json.length / 8))
  return createHash('sha256')
    .update(Uint32Array.of(header.length, 0))
    .update(header)
    .update(bytes.subarray(end))
    .digest('hex')
}

/** Of the names, shapes and bytes of the tensors: metadata may grow. */
export async function ggufWeightsHash(path: string): Promise<string> {
  await using file = await open(path)
  const tensors = [...(await readGgufHeader(file, path)).tensors]
  const first = Math.min(...tensors.map(([, { begin }]) => begin))
  return createHash('sha256')
    .update(JSON.stringify(tensors.map(([name, { shape }]) => [name, shape])))
    .update((await readFile(path)).subarray(first))
    .digest('hex')
}

import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { openGenerator } from '../../../../src/compute/decoder/open-generator.ts'
import { WorkerGenerator } from '../../../../src/compute/decoder/worker-generator.ts'
import type { TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'
import { describeDivisible } from '../../../../src/pretrained/blocks/divisible-model.ts'
import { decoderPieces } from '../../../../src/pretrained/blocks/model-pieces.ts'
import { openGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { type GgufContent, ggufFile } from '../../../support/gguf-file.ts'
import { tinyGpt2, tinyLlama } from '../../../support/tiny-gguf.ts'

const never = new AbortController().signal

/** The tokens that a model writes, and how probable it finds them. */
async function written(generator: TokenGenerator): Promise<[number, number][]> {
  const tokens: [number, number][] = []
  const request = { prompt: [1, 2, 3, 4], count: 10, seed: 1 }
  for await (const { token, logProbability } of generator.generate(request, never)) tokens.push([token, logProbability])
  await generator.close()
  return tokens
}

const models: Record<string, () => GgufContent> = { gpt2: tinyGpt2, llama: tinyLlama }

for (const [name, content] of Object.entries(models)) {
  test(`a ${name} that is read part by part writes what it does when it is read whole`, async t => {
    const folder = await mkdtemp(join(tmpdir(), 'murmur-parts-'))
    t.teardown(() => rm(folder, { recursive: true }))
    const path = join(folder, 'tiny.gguf')
    await writeFile(path, ggufFile(content()))
    const model = (await describeDivisible(path))!
    const room = { weights: 'float32', threads: 1, sequences: 1, context: model.network.context } as const
    const parts = await written(await WorkerGenerator.openPieces(decoderPieces(model, room), room.context))
    const whole = await written(await openGenerator(await openGguf(path), room))
    t.deepEqual(
      parts.map(([token]) => token),
      whole.map(([token]) => token),
    )
    t.true(parts.every(([, probability], i) => Math.abs(probability - whole[i]![1]) < 1e-4))
  })
}

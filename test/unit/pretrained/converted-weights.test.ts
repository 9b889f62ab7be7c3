import { mkdtempSync, readdirSync, readFileSync, truncateSync, utimesSync, writeFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { createModel } from '../../../src/compute/models/registry.ts'
import { hashFile } from '../../../src/core/files/hash-file.ts'
import { describeForeignModel } from '../../../src/pretrained/foreign-model.ts'
import { folderToGguf } from '../../../src/pretrained/gguf/folder-to-gguf.ts'
import { planLosslessGguf } from '../../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../../src/pretrained/gguf/write-gguf.ts'
import { encodeFloats } from '../../../src/pretrained/huggingface/write-files.ts'
import { writeHuggingFace } from '../../../src/pretrained/huggingface/write-folder.ts'
import { generatorOf } from '../../../src/pretrained/open-model.ts'
import {
  type AnyModel,
  loadWhole,
  type StreamedModel,
  streamModel,
  tensorReader,
} from '../../../src/pretrained/streamed-model.ts'
import { randomLanguageModel } from '../../support/random-language-model.ts'
import { sentencePieceJson, tinyModelFolder } from '../../support/tiny-model-folder.ts'
import { processFolder } from '../../support/tiny-text.ts'

const { signal } = new AbortController()
const newFolder = (): string => mkdtempSync(join(processFolder(), 'weights-'))
const cached = (name = ''): string => join(process.env.XDG_CACHE_HOME!, 'murmuration', 'weights', name)
const stream = async (path: string): Promise<StreamedModel> => await streamModel((await describeForeignModel(path))!)

test.beforeEach(() => {
  process.env.XDG_CACHE_HOME = newFolder()
})

async function start(model: AnyModel): Promise<{ scores: unknown; converts: boolean; warnings: string[] }> {
  const [progress, warnings]: [unknown[], string[]] = [[], []]
  const generator = await generatorOf(model, {
    signal,
    onProgress: each => progress.push(each),
    onWarning: each => warnings.push(each),
  })
  const scores = await generator.review([5, 9, 2, 7], 1, signal).finally(() => generator.close())
  return { scores, converts: progress.length > 0, warnings }
}

test.serial('weights are converted once, and again if the copy is damaged or the model changes', async t => {
  const folder = await tinyModelFolder(t)
  const first = await start(await stream(folder))
  t.deepEqual(await start(await stream(folder)), { ...first, converts: false })
  const path = cached(readdirSync(cached())[0])
  const warnings = [`The cached weights ${path} are damaged: converting them again`]
  for (const damaged of [readFileSync(path).subarray(0, 100), readFileSync(path).fill(0, 100, 200)]) {
    writeFileSync(path, damaged)
    t.deepEqual(await start(await stream(folder)), { ...first, warnings })
  }
  await cp(await tinyModelFolder(t, { round: value => -value }), folder, { recursive: true })
  t.notDeepEqual((await start(await stream(folder))).scores, first.scores)
})

test.serial('a full cache loses what was used longest ago', async t => {
  await start(await stream(await tinyModelFolder(t)))
  for (const day of [1, 2]) {
    const path = cached(`day-${day}.int8`)
    writeFileSync(path, '')
    truncateSync(path, 9e9) // sparse
    utimesSync(path, day * 86_400, day * 86_400)
  }
  await start(await stream(await tinyModelFolder(t)))
  t.deepEqual(
    readdirSync(cached()).filter(name => name.startsWith('day')),
    ['day-2.int8'],
  )
})

test.serial('a cache that cannot be written costs only a warning', async t => {
  writeFileSync(join(process.env.XDG_CACHE_HOME!, 'murmuration'), '')
  const { warnings } = await start(await stream(await tinyModelFolder(t)))
  t.regex(warnings.join(), /XDG_CACHE_HOME.*converted in memory/)
})

test.serial('a token table that is read in pieces gives the same files as a whole one', async t => {
  const folder = newFolder()
  const model = createModel.settings.parse({
    kind: 'llama',
    layers: 1,
    width: 64,
    heads: 2,
    keyValueHeads: 1,
    inner: 64,
    tied: true,
  })
  const { layout, parameters } = (await randomLanguageModel(model, 66_000)).memory
  // The first piece alone would fit bfloat16.
  parameters.set(parameters.subarray(0, 65_536 * 64).map(value => Math.round(16 * value) / 16))
  const tokenizer = Buffer.from(JSON.stringify(sentencePieceJson()))
  await writeHuggingFace(folder, { model, state: { tensors: layout.tensors, parameters }, tokenizer })
  const [pieces, whole, copy] = [join(folder, 'pieces.gguf'), join(folder, 'whole.gguf'), newFolder()]
  await folderToGguf(folder, pieces, signal)
  await writeGguf(whole, planLosslessGguf(await loadWhole(await stream(folder))), signal)
  t.is(await hashFile(pieces), await hashFile(whole))

  t.deepEqual((await start(await stream(pieces))).scores, (await start(await loadWhole(await stream(pieces)))).scores)

  const read = tensorReader(await stream(pieces))
  t.is((await Array.fromAsync(read('model.embed_tokens.weight'))).length, 2)
  await writeHuggingFace(copy, { model, state: { tensors: layout.tensors, read }, tokenizer })
  t.is(await hashFile(join(copy, 'model.safetensors')), await hashFile(join(folder, 'model.safetensors')))
})

test('bfloat16 is rounded to the nearest value, and ties to even', t => {
  const [bytes] = encodeFloats(Float32Array.of(1 + 3 / 512, 1 + 1 / 256, -1 - 3 / 256), 'bfloat16')
  t.deepEqual([...new Uint16Array(bytes!.buffer)], [0x3f81, 0x3f80, 0xbf82])
})

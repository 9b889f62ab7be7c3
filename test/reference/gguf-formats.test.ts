import { execFile } from 'node:child_process'
import { copyFile, readdir, readFile, rename } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import { createModel } from '../../src/compute/models/registry.ts'
import { hashGguf, withGgufFile } from '../../src/pretrained/gguf/gguf-file.ts'
import { readGgufHeader } from '../../src/pretrained/gguf/gguf-header.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { planLosslessGguf } from '../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../src/pretrained/gguf/write-gguf.ts'
import { describeModelFolder } from '../../src/pretrained/huggingface/model-folder.ts'
import { locateModel } from '../../src/pretrained/locate-model.ts'
import { cacheModel } from '../../src/run/model-files/identify-models.ts'
import { ModelCache } from '../../src/run/model-files/model-cache.ts'
import { MockHub, REPOSITORY } from '../support/mock-hub.ts'
import { randomLanguageModel } from '../support/random-language-model.ts'
import { llamaCpp, withLlamaCpp } from '../support/references.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

const { signal } = new AbortController()
const run = (program: string, ...args: string[]): Promise<unknown> => promisify(execFile)(llamaCpp(program), args)

/** Most rows hold whole blocks of 256 values. For the others, llama-quantize falls back to formats with blocks of 32. */
async function setUp(t: ExecutionContext) {
  const folder = await tinyModelFolder(t)
  const at = (name: string): string => join(folder, name)
  const described = await describeModelFolder(folder)
  const settings = createModel.settings.parse({ kind: 'llama', layers: 2, width: 256, heads: 4, inner: 96 })
  const model = { ...described, settings, ...(await randomLanguageModel(settings, described.vocabulary)) }
  await writeGguf(at('whole.gguf'), planLosslessGguf(model), signal)
  const split = async (name: string, tensors: number, ...flags: string[]): Promise<string[]> => {
    await run('llama-gguf-split', '--split-max-tensors', `${tensors}`, ...flags, at('whole.gguf'), at(name))
    return (await readdir(folder))
      .filter(file => file.startsWith(`${name}-`))
      .toSorted()
      .map(at)
  }
  return { at, split }
}

withLlamaCpp("llama-quantize's mixes hold the values that llama.cpp decodes", async t => {
  const { at } = await setUp(t)
  const formats = new Set<string>()
  for (const mix of ['Q2_K', 'Q3_K_S', 'Q3_K_M', 'Q3_K_L', 'IQ4_XS', 'IQ4_NL']) {
    await run('llama-quantize', at('whole.gguf'), at('mix.gguf'), mix, '1')
    await run('llama-quantize', '--allow-requantize', at('mix.gguf'), at('decoded.gguf'), 'F32', '1')
    const formatsOf = async (name: string): Promise<string[]> => {
      const { tensors } = await withGgufFile(at(name), file => readGgufHeader(file, name))
      return Array.from(tensors.values(), ({ format }) => format.name)
    }
    for (const format of await formatsOf('mix.gguf')) formats.add(format)
    t.deepEqual(new Set(await formatsOf('decoded.gguf')), new Set(['F32']))
    const [ours, theirs] = [await openGguf(at('mix.gguf')), await openGguf(at('decoded.gguf'))]
    t.true(
      ours.memory.parameters.every((value, i) => value === theirs.memory.parameters[i]),
      mix,
    )
  }
  t.true(formats.isSupersetOf(new Set(['Q2_K', 'Q3_K', 'IQ4_XS', 'IQ4_NL'])))
})

withLlamaCpp('any part of a split model opens as the file that was split, also as a base', async t => {
  const { at, split } = await setUp(t)
  const whole = await hashGguf(at('whole.gguf'))
  for (const parts of [await split('a', 7), await split('b', 12, '--no-tensor-first-split'), await split('c', 100)]) {
    t.deepEqual(await hashGguf(parts.at(-1)!), whole)
    t.is((await openGguf(parts[0]!)).name, basename(parts[0]!)[0]!)
    const cache = new ModelCache(`${parts[0]}.cache`)
    await cacheModel({ file: parts[0]!, sha256: '', bytes: 0 }, cache, { signal })
    t.truthy(await cache.find(whole))
  }
})

withLlamaCpp('foreign, misplaced, renamed and missing parts are named', async t => {
  const { at, split } = await setUp(t)
  const [[first, second, third], others] = [await split('a', 7), await split('b', 8)]
  const refuses = (path: string, message: RegExp) =>
    t.throwsAsync(openGguf(path), { code: 'CHECKPOINT_INVALID', message })
  await copyFile(others[1]!, second!)
  await refuses(first!, /different splits/)
  await copyFile(third!, second!)
  await refuses(first!, /says part 2 of 3, but it is part 3 of 3/)
  await rename(first!, at('renamed.gguf'))
  await refuses(at('renamed.gguf'), /must keep their names/)
  await refuses(third!, /a-00001-of-00003.gguf is missing/)
})

withLlamaCpp('all parts are downloaded from the Hub', async t => {
  const { at, split } = await setUp(t)
  const files = (await split('tiny-F32', 7)).map(async path => [`F32/${basename(path)}`, await readFile(path)])
  const env = (await MockHub.start(t, Object.fromEntries(await Promise.all(files)))).machine()
  const { path, source } = await locateModel(`${REPOSITORY}:F32`, { env, signal })
  t.deepEqual(await hashGguf(path), await hashGguf(at('whole.gguf')))
  t.like(await locateModel(source, { env: { ...env, HF_HUB_OFFLINE: '1' }, signal }), { path })
})

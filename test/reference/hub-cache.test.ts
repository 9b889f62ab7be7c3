import { readdirSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { generate, openModel } from '../../src/index.ts'
import { locateModel } from '../../src/pretrained/locate-model.ts'
import { hubFolder, runPython, SMOL_LM, withPython } from '../support/references.ts'
import { processFolder } from '../support/tiny-text.ts'

const signal = new AbortController().signal

withPython("murmur uses huggingface_hub's download, with and without the Hub", async t => {
  const folder = await hubFolder(SMOL_LM)
  const tasks = new Set<string>()
  const { path } = await locateModel(SMOL_LM, { signal, onProgress: ({ task }) => tasks.add(task) })
  t.deepEqual([path, [...tasks]], [folder, []])
  await using model = await openModel(SMOL_LM, { env: { ...process.env, HF_HUB_OFFLINE: '1' } })
  const messages = [{ role: 'user', content: 'What is the capital of France?' }] as const
  const answer = await generate(model, { messages, temperature: 0, maxTokens: 7 })
  t.like(answer, { text: 'The capital of France is Paris.', promptTokens: 37 })
})

withPython("huggingface_hub uses murmur's download, which was interrupted and resumed", async t => {
  const cache = processFolder()
  const env = { ...process.env, HF_HUB_CACHE: cache }
  const stop = new AbortController()
  const PART = 20e6
  const reason = new Error('interrupted')
  const interrupted = locateModel(SMOL_LM, {
    env,
    signal: stop.signal,
    onProgress: ({ bytes }) => bytes!.done > PART && stop.abort(reason),
  })
  await t.throwsAsync(interrupted, { is: reason })
  const done: number[] = []
  const { path } = await locateModel(SMOL_LM, { env, signal, onProgress: ({ bytes }) => done.push(bytes!.done) })
  t.true(done[0]! > PART)

  const files = readdirSync(path)
  const found = await runPython('hub_cache.py', { repository: SMOL_LM, cache, files })
  t.deepEqual(found, { paths: files.map(name => join(path, name)), warnings: [] })
  const blobsIn = (folder: string) => files.map(name => readlinkSync(join(folder, name)))
  t.deepEqual(blobsIn(path), blobsIn(await hubFolder(SMOL_LM)))
})

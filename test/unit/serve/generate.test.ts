import { join } from 'node:path'
import test from 'ava'
import { plainChat } from '../../../src/compute/data/chat/chat-template.ts'
import { type GenerateInit, generate, openModel, parseSpecification, trainAlone } from '../../../src/index.ts'
import { folderToGguf } from '../../../src/pretrained/gguf/folder-to-gguf.ts'
import { filesIn, MockHub, REPOSITORY } from '../../support/mock-hub.ts'
import { runFolder } from '../../support/run-folder.ts'
import { tinyModelFolder } from '../../support/tiny-model-folder.ts'
import { processFolder } from '../../support/tiny-text.ts'

process.env.XDG_CACHE_HOME = processFolder()
const signal = new AbortController().signal
const exact = { weights: 'float32' } as const
const greedy = { temperature: 0, maxTokens: 12 }
const messages = [{ role: 'user', content: 'the whale' }] as const

test('a Hub name, a folder, a GGUF file and a barely trained adapter give the same answer', async t => {
  const base = await tinyModelFolder(t)
  const env = (await MockHub.start(t, filesIn(base))).machine()
  const { folder, text } = await runFolder(t)
  const [gguf, directory] = [join(folder, 'model.gguf'), join(folder, 'run')]
  await folderToGguf(base, gguf, signal)
  const run = {
    base,
    adapter: { context: 16 },
    data: { paths: [text] },
    steps: 1,
    batch: 1,
    optimizer: { learningRate: 1e-9 },
  }
  await trainAlone(parseSpecification(JSON.stringify(run)), { directory, sinks: [], compute: { threads: 1 } }, signal)
  await using fromHub = await openModel(REPOSITORY, { ...exact, env })
  t.is(fromHub.name, 'tiny-chat')
  const answer = await generate(fromHub, { ...greedy, messages })
  const promptTokens = fromHub.tokenizer.encode('<s>user the whale<stop>assistant').length
  t.like(answer, { promptTokens, finishReason: 'stop' })
  const continued = await generate(fromHub, { ...greedy, prompt: 'the' })
  t.like(continued, { completionTokens: 12, finishReason: 'length' })
  for (const path of [base, gguf, directory]) {
    await using model = await openModel(path, exact)
    t.deepEqual(await generate(model, { ...greedy, messages }), answer, path)
    t.deepEqual(await generate(model, { ...greedy, prompt: 'the' }), continued, path)
  }
})

test('text is streamed, ends at a stop string, and is the same in a batch', async t => {
  await using model = await openModel(await tinyModelFolder(t), { ...exact, parallel: 2 })
  const ask = (prompt: string, init?: GenerateInit) => generate(model, { ...greedy, prompt, ...init })
  const pieces: string[] = []
  const { text, promptTokens } = await ask('the', { onText: piece => pieces.push(piece) })
  t.is(promptTokens, model.tokenizer.encode('the').length + 1)
  const untemplated = await generate(
    { ...model, chat: plainChat },
    { ...greedy, messages: [{ role: 'user', content: 'the' }] },
  )
  t.is(untemplated.promptTokens, promptTokens)
  t.true(pieces.length > 1)
  t.is(pieces.join(''), text)
  const stop = pieces.at(-1)!
  t.like(await ask('the', { stop }), { text: text.slice(0, text.indexOf(stop)), finishReason: 'stop' })
  const prompts = ['the', 'a whale', 'the sea', 'he', 'ship']
  const together = await Promise.all(prompts.map(prompt => ask(prompt)))
  for (const [i, prompt] of prompts.entries()) t.deepEqual(together[i], await ask(prompt))
})

test('an aborted or invalid request leaves the model usable, until it is closed', async t => {
  const folder = await tinyModelFolder(t)
  const stop = new AbortController()
  await using model = await openModel(folder, { ...exact, parallel: 1, context: 12, signal: stop.signal })
  const reason = new Error('enough')
  const request = { ...greedy, prompt: 'the' }
  await t.throwsAsync(generate(model, { ...request, signal: stop.signal, onText: () => stop.abort(reason) }), {
    is: reason,
  })
  const invalid = [{ prompt: undefined }, { messages }, { prompt: 'the '.repeat(20) }, { maxTokens: -1 }, { topP: 2 }]
  for (const init of invalid) await t.throwsAsync(generate(model, { ...request, ...init }), { code: 'USAGE' })
  const { promptTokens, completionTokens } = await generate(model, request)
  t.is(promptTokens + completionTokens, 12)
  await model.close()
  await t.throwsAsync(generate(model, request), { code: 'USAGE', message: /closed/ })
  await t.throwsAsync(openModel(folder, { parallel: 0 }), { code: 'USAGE' })
  await t.throwsAsync(openModel(folder, { signal: stop.signal }), { is: reason })
})

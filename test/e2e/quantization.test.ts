import { readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'ava'
import type { QuantizedModel } from '../../src/tasks/shrink/quantize-model.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'
import { tinyText } from '../support/tiny-text.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']
const text = fileWith('text.txt', tinyText(60_000))
const run = folderWith({})
const newFile = (): string => join(folderWith({}), 'out.gguf')
const murmur = (...args: string[]) => murmurInProcess(...args, '--threads', '1', '--json')
const printed = async (...args: string[]) =>
  (await murmur(...args).ended).stdout
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
const train = async (...args: string[]) => (await printed('train', ...args, '--backend', 'cpu')).at(-1)
const quantize = async (source: string, ...args: string[]): Promise<QuantizedModel> =>
  (await printed('quantize', source, '--weights', 'int4', '-o', newFile(), ...args)).at(-1)

/** Eight batches are the 2,048 tokens that `quantize` measures. */
const settings = { seed: 3, model: { layers: 1, width: 32, heads: 2, context: 32 }, data: { paths: [text] }, batch: 8 }
const yaml = (more: object): string => fileWith('run.yaml', JSON.stringify({ ...settings, ...more }))

test.before(() => train(yaml({ steps: 300 }), '-d', run))

test.serial("training beats rounding, and the loss is the file's on the run's validation text", async t => {
  const [plain, { path, loss, training }] = [await quantize(run), await quantize(run, '--steps', '100')]
  t.deepEqual([loss.before, training!.roundedLoss], [plain.loss.before, plain.loss.after])
  t.true(loss.after < plain.loss.after)
  const { validationLoss } = await train(yaml({ steps: 1 }), '--weights', path, '-d', folderWith({}))
  t.true(Math.abs(validationLoss.start - loss.after) < 1e-5, JSON.stringify(validationLoss))
  t.deepEqual(readdirSync(dirname(path)), ['out.gguf'])
})

test.serial('training that does harm is left out of the file', async t => {
  const { loss, training } = await quantize(run, '--steps', '3', '--learning-rate', '0.5')
  t.is(loss.after, training!.roundedLoss)
})

test.serial('a run with `quantization` validates the model that its file will hold', async t => {
  const aware = folderWith({})
  const { validationLoss } = await train(yaml({ steps: 30, quantization: 'int4' }), '-d', aware)
  const { loss } = await quantize(aware)
  t.true(Math.abs(validationLoss.end - loss.after) < 1e-5)
  t.true(Math.abs(loss.difference) > 1e-4)
})

test.serial('a fine-tuned chat model is measured on the answers that its run held out', async t => {
  const examples = Array.from({ length: 40 }, (_, i) => ({ prompt: `the ${i}`, completion: 'the' }))
  const tuned = folderWith({})
  const data = ['--data', fileWith('train.jsonl', jsonl(examples))]
  const base = ['--base', await tinyModelFolder(t), '--set', 'data.system=the']
  const { validationLoss } = await train(...base, ...data, '--steps', '2', '-d', tuned)
  const { loss, training } = await quantize(tuned, ...data, '--steps', '10')
  t.true(Math.abs(loss.before - validationLoss.end) < 1e-3)
  t.true(loss.after < training!.roundedLoss)
})

test.serial('an invited peer trains along, and ends with the model of the file', async t => {
  const first = murmur(
    'quantize',
    run,
    '--weights',
    'int4',
    '-o',
    newFile(),
    '--steps',
    '40',
    '--wait-for',
    '2',
    ...NETWORK,
  )
  const invitation = await first.printed(/(?<=murmur join ')[^']+/)
  const events = await printed('join', invitation, '--data', text, '-d', folderWith({}), '--backend', 'cpu', ...NETWORK)
  const { loss } = JSON.parse((await first.ended).stdout)
  t.true(events.some(({ type }) => type === 'step'))
  const { directory } = events.find(({ type }) => type === 'listening')
  t.is((await quantize(directory, '--data', text)).loss.after, loss.after)
})

test.serial('bad input is refused and leaves nothing behind', async t => {
  const path = newFile()
  await t.throwsAsync(quantize(run, '--learning-rate', '0.1'), { code: 'USAGE', message: /need --steps/ })
  for (const [data, code] of [
    [`${text}.missing`, 'CORPUS_MISSING'],
    [fileWith('short.txt', 'short'), 'CORPUS_TOO_SMALL'],
  ] as const) {
    await t.throwsAsync(quantize(run, '-o', path, '--steps', '1', '--data', data), { code })
  }
  t.deepEqual(readdirSync(dirname(path)), [])
})

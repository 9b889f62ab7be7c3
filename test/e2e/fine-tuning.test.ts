import { join } from 'node:path'
import test from 'ava'
import { openModel } from '../../src/index.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const llama = tinyLlama()
const base = [
  '--base',
  fileWith('base.gguf', ggufFile({ ...llama, metadata: { ...llama.metadata, 'llama.context_length': 300 } })),
]
const numbers = [...Array(40).keys()]
const table = fileWith('train.csv', `text,category\n${numbers.map(n => `${n}?,a\n`).join('')}`)
const fields = ['--set', 'data.fields={prompt: text, completion: category}']
const cpu = ['--backend', 'cpu', '--threads', '1']
const result = async (...args: string[]) =>
  JSON.parse((await murmurInProcess(...args, '--json').ended).stdout.trim().split('\n').at(-1)!)

test.serial('a table is inspected, trained for some epochs, resumed and measured whole', async t => {
  const system = "It's {{ a }}\\\nlabel"
  const settings = [...base, ...fields, '--set', `data.system=${JSON.stringify(system)}`]
  const report = await result('data', table, ...settings)
  t.like(report, { content: 'examples', count: 40, trainedTokens: 80 })
  const [prompt, answer] = report.samples[0].spans
  t.deepEqual(answer, { text: 'a<|end|>', trained: true })

  const run = folderWith({})
  const train = ['train', ...settings, '--data', table, '--epochs', '12', '--learning-rate', '0.05', '-d', run, ...cpu]
  const { step, validationLoss } = await result(...train)
  t.is(step, (12 * 36) / 4)
  t.like((await openCheckpoint(run, () => {})).specification, { model: { context: 300 }, schedule: { warmup: 2 } })
  t.regex((await murmurInProcess(...train).ended).stderr, /Resuming from step 108 of 108\n108 steps are 12 epochs/)
  t.like(await result('evaluate', run, ...cpu), { validationLoss: validationLoss.end, tokens: 8 })

  const questions = fileWith(
    'test.jsonl',
    jsonl(['a', 'a', 'a', 'b'].map((completion, n) => ({ prompt: `${n + 20}?`, completion }))),
  )
  t.like(await result('evaluate', run, '--data', questions), { examples: 4, metrics: { exactMatch: 0.75 } })
  t.like(await result('evaluate', base[1]!, '--data', table, ...fields), { examples: 40, metrics: { exactMatch: 0 } })

  const file = join(run, 'out.gguf')
  await result('quantize', run, '--output', file)
  const model = await openModel(file)
  t.teardown(() => model.close())
  t.is(model.chat([{ role: 'user', content: '0?' }]), prompt.text)
})

test.serial('under privacy the protected unit is an example', async t => {
  const { stderr } = await murmurInProcess(
    'train',
    ...base,
    ...fields,
    '--data',
    table,
    '--steps',
    '60',
    '--batch',
    '1',
    '--privacy',
    'epsilon=8,signal=0',
    '-d',
    folderWith({}),
    ...cpu,
  ).ended
  t.regex(stderr, /for epsilon 8 on 36 examples/)
})

test.serial('the demo fine-tunes at three sites and compares three models', async t => {
  const outcome = await result('demo', '--fine-tune', ...base, '--steps', '3', '-d', join(folderWith({}), 'demo'))
  t.like(outcome, { peers: 3, examples: 45, accuracy: { base: 0 }, answers: [{ expected: 'billing' }] })
  t.deepEqual(Object.keys(outcome.answers[0]), ['prompt', 'expected', 'base', 'alone', 'swarm'])
})

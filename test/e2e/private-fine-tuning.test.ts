import { copyFile } from 'node:fs/promises'
import test from 'ava'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import { readRunSpecification, runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const llama = tinyLlama()
const base = fileWith('base.gguf', ggufFile({ ...llama, metadata: { ...llama.metadata, 'llama.context_length': 300 } }))
const answering = (completion: string): string =>
  fileWith('train.jsonl', jsonl([...'0123456789'].map(digit => ({ prompt: `${digit}?`, completion }))))
const data = answering('a')
const PRIVATE = ['--privacy', 'epsilon=8,signal=0']

async function train(directory: string, ...flags: string[]) {
  const args = [
    '--base',
    base,
    ...(flags.includes('--data') ? [] : ['--data', data]),
    '-d',
    directory,
    '--backend',
    'cpu',
    '--threads',
    '1',
    '--json',
  ]
  const { stdout } = await murmurInProcess('train', ...args, ...flags).ended
  const lines = stdout
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
  const { tensors, parameters } = (await openCheckpoint(directory, () => {})).state
  const matrices = (half: string): number[] =>
    layoutParameters(tensors.map(tensor => ({ ...tensor, part: '' })))
      .tensors.filter(({ name }) => name.includes(half))
      .flatMap(({ offset, length }) => [...parameters.subarray(offset, offset + length)])
  return { lines, id: lines[0].run, matrices, specification: await readRunSpecification(runPaths(directory)) }
}

test.serial('private LoRA has its own defaults, asks first, trains only B and resumes without the flag', async t => {
  const directory = folderWith({})
  await t.throwsAsync(train(directory, '--steps', '2', '--privacy', 'epsilon=8'), {
    code: 'ANSWER_NEEDED',
    message: /too few for epsilon 8.* add --privacy epsilon=8,clip=0.1,signal=0$/,
  })
  const first = await train(directory, '--steps', '2', ...PRIVATE)
  t.like(first.specification, { batch: 64, optimizer: { learningRate: 0.01, beta1: 0.5 } })
  const [warning] = first.lines.filter(({ type, reason }) => type === 'step' || reason === 'privacy-noise')
  t.regex(warning.message, /9 examples are too few for epsilon 8/)
  t.is((await train(directory, '--steps', '2')).id, first.id)

  const longer = await train(folderWith({}), '--epochs', '4', '--batch', '1', ...PRIVATE)
  t.like(longer.specification, { batch: 1, steps: 36, optimizer: { learningRate: 0.008 } })
  t.deepEqual(longer.matrices('lora_A'), first.matrices('lora_A'))
  t.notDeepEqual(longer.matrices('lora_B'), first.matrices('lora_B'))
  const a = first.matrices('lora_A')
  const { frozenA } = first.specification!.model as { frozenA: number }
  t.true(Math.abs(Math.hypot(...a) / Math.sqrt(a.length) / frozenA - 1) < 0.1)
})

test.serial('a private run with the earlier defaults keeps its id, and counts the tokens of a plain run', async t => {
  const [plain, directory] = [folderWith({}), folderWith({})]
  const expected = await train(plain, '--steps', '2')
  await copyFile(runPaths(plain).specification, runPaths(directory).specification)
  const earlier = await train(directory, '--steps', '2', ...PRIVATE)
  t.is(earlier.lines.at(-1).tokens, expected.lines.at(-1).tokens)
  t.is(earlier.id, expected.id)
})

test.serial('a second round spreads what is left of a larger budget over all its steps', async t => {
  const directory = folderWith({})
  await train(directory, '--steps', '3', ...PRIVATE)
  const { lines } = await train(
    directory,
    '--steps',
    '3',
    '--data',
    answering('b'),
    '--round',
    '2',
    '--privacy',
    'epsilon=12',
  )
  const { step, privacy } = lines.at(-1)
  t.is(step, 3)
  t.true(privacy.spent > 11.9 && privacy.spent <= 12)
})

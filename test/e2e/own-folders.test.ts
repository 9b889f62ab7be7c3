import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { spawnMurmur } from '../../src/experiment/processes/child.ts'
import { readRunSpecification, runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { folderWith, inputs } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'
import { tinyTokenizerJson } from '../support/tiny-tokenizer.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const CPU = ['--backend', 'cpu', '--threads', '1']

async function train(...args: string[]) {
  const directory = folderWith({})
  const { stderr } = await murmurInProcess('train', ...args, ...CPU, '-d', directory).ended
  return { directory, stderr, stored: await readRunSpecification(runPaths(directory)) }
}

test.serial('a CNN learns the class folders of --data', async t => {
  const data = ['--data', join(inputs, 'images')]
  const { directory, stored } = await train(
    ...data,
    '--set',
    'model.kind=cnn',
    '--set',
    'data.partitions=1',
    '--set',
    'data.validation=0.3',
    '--steps',
    '60',
  )
  t.like(stored?.data, { classes: ['dark', 'light'], size: [8, 8], color: false })
  const { stdout } = await murmurInProcess('evaluate', directory, ...data, ...CPU, '--json').ended
  t.regex(stdout, /"accuracy":1[,}]/)
})

test.serial('files beside run.yaml are found, and the run does not say where', async t => {
  const folder = folderWith({
    'own.yaml':
      'model: {layers: 1, width: 16, heads: 2, context: 8}\nepochs: 0.01\ndata: {paths: mine/, partitions: 1, tokenizer: {file: t.json}}',
    'tuned.yaml': 'base: models/tiny\nadapter: {context: 8}\nsteps: 1\ndata: {paths: mine/}',
    't.json': JSON.stringify(tinyTokenizerJson()),
    'mine/a.txt': readFileSync(join(inputs, 'text/utf8.txt')),
  })
  cpSync(await tinyModelFolder(t), join(folder, 'models/tiny'), { recursive: true })
  const own = await train(join(folder, 'own.yaml'))
  t.like(own.stored?.data, { paths: ['own:documents'], tokenizer: { file: 't.json' } })
  t.true(own.stderr.includes(`Reading mine/ from ${join(folder, 'mine')}`))
  t.is((await train(join(folder, 'tuned.yaml'))).stored?.base?.file, 'tiny')
})

test.serial('a child that is interrupted without a signal writes a checkpoint', async t => {
  const events: { type: string; step: number }[] = []
  const endless = ['--steps', '1000000000', '--set', 'checkpoint.every=1000000000']
  const child = spawnMurmur(['train', join(inputs, 'images.yaml'), ...endless, ...CPU, '-d', folderWith({})], line => {
    const event = line as (typeof events)[number]
    if (event.type === 'step' && !events.some(({ type }) => type === 'step')) child.interrupt('SIGINT')
    events.push(event)
  })
  t.teardown(() => child.kill('SIGKILL'))
  t.like(await child.ended, { code: 0, signal: null })
  t.true(events.findLast(({ type }) => type === 'checkpoint')!.step > 0)
})

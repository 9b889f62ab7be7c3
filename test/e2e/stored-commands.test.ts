import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { parse } from 'yaml'
import { changesBetween } from '../../src/core/settings/changes.ts'
import { writeDrawnDigits } from '../../src/experiment/simulation/drawn-digits.ts'
import { externalSpecification } from '../../src/peer/external/external-specification.ts'
import type { ExternalTrainer } from '../../src/peer/external/external-trainer.ts'
import { createRun } from '../../src/peer/launch.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'

/** A user's file and flags, or a loop's settings, and the run.yaml that release fb77b2c3 stored for them. */
interface Recorded {
  name: string
  file?: object
  flags?: string
  settings?: Record<string, unknown>
  stored: string
}

const RELEASE = join(import.meta.dirname, '../fixtures/stored/fb77b2c3')
const lines = (await readFile(join(RELEASE, 'commands.jsonl'), 'utf8')).trim().split('\n')
const folder = await mkdtemp(join(tmpdir(), 'murmur-commands-'))

test.before(async () => {
  for (const name of ['base', 'data']) await cp(join(RELEASE, name), join(folder, name), { recursive: true })
  await writeDrawnDigits(folder)
  process.chdir(folder)
  process.env.XDG_CACHE_HOME = join(folder, 'cache')
})

test.after.always(async () => {
  process.chdir(RELEASE)
  await rm(folder, { recursive: true, force: true, maxRetries: 5 })
})

/** `invite` arrives at the same run as `start`, and trains nothing. @returns the directory's run.yaml */
async function begin({ file, flags = '', settings }: Recorded, directory: string): Promise<string> {
  if (file) {
    await writeFile('user.yaml', JSON.stringify(file))
    const words = flags.split(' ').filter(Boolean)
    await murmurInProcess('invite', 'user.yaml', ...words, '-d', directory, '--address', '127.0.0.1:1').ended
  } else {
    const external = { tensors: [{ name: 'weight', shape: [4] }] }
    const init = { directory, external: external as unknown as ExternalTrainer }
    await createRun(externalSpecification(external, settings), init, new AbortController().signal)
  }
  return await readFile(join(directory, 'run.yaml'), 'utf8')
}

const POOLED = 'averaging.secondMoment'
const SHORTER = 'schedule.warmup sites.leastSteps steps'

/** The settings in which a new run of some of these commands differs today. */
const CHANGED: Record<string, string> = {
  corpus: `${POOLED} data.partitions sites`,
  large: 'data.partitions',
  'own text': `${POOLED} data.partitions`,
  'fine-tune': `${POOLED} ${SHORTER}`,
  'fine-tune with fragments': `${POOLED} averaging.weight`,
  'secure fine-tune': SHORTER,
  'private fine-tune': '',
  'cnn in epochs': `${POOLED} data.partitions optimizer.learningRate schedule.warmup steps`,
  loop: `${POOLED} model.sha256`,
}

for (const [i, line] of lines.entries()) {
  const recorded: Recorded = JSON.parse(line)

  test.serial(`${recorded.name}: the command finds the run that fb77b2c3 began`, async t => {
    await mkdir(`old${i}`)
    await writeFile(`old${i}/run.yaml`, recorded.stored)
    t.is(await begin(recorded, `old${i}`), recorded.stored)
    t.is(await begin(recorded, `old${i}`), recorded.stored, 'by the request that is recorded now')
  })

  if (recorded.name in CHANGED)
    test.serial(`${recorded.name}: a new run differs in ${CHANGED[recorded.name] || 'nothing'}`, async t => {
      const stored = await begin(recorded, `new${i}`)
      const keys = changesBetween(parse(recorded.stored), parse(stored)).map(({ key }) => key)
      t.is(parse(stored).evaluation.every, undefined, 'a new run leaves it to the default')
      t.is(
        keys
          .filter(key => key !== 'version' && key !== 'evaluation.every')
          .toSorted()
          .join(' '),
        CHANGED[recorded.name]!,
      )
      t.is(await begin(recorded, `new${i}`), stored)
    })
}

const stored = (name: string): Recorded => lines.map(line => JSON.parse(line)).find(each => each.name === name)

/** Returns the settings after a series of commands in a directory with an old run, and whether that is still the run. */
async function after(name: string, ...changes: Partial<Recorded>[]) {
  const recorded = stored(name)
  const directory = await mkdtemp('changed')
  await writeFile(join(directory, 'run.yaml'), recorded.stored)
  let text = ''
  for (const change of changes) text = await begin({ ...recorded, ...change }, directory)
  return { ...parse(text), isSame: text === recorded.stored }
}

test.serial('a changed key, a changed --epochs or a base with other contents makes another run', async t => {
  t.like(await after('default', { flags: '--batch 3' }), { isSame: false, batch: 3 })
  const flags = '--data data/a.txt --epochs 3'
  t.like(await after('own text in epochs', { flags }), { isSame: false, sites: { epochs: 3 } })
  t.like(await after('own text in epochs', {}, { flags }), { isSame: false, sites: { epochs: 3 } })
  await cp('base', 'edited', { recursive: true })
  const config = JSON.parse(await readFile('edited/config.json', 'utf8'))
  await writeFile('edited/config.json', JSON.stringify({ ...config, rms_norm_eps: 0.001 }))
  t.like(await after('fine-tune', {}, { flags: '--base ./edited --data data/a.jsonl' }), { isSame: false })
})

test.serial('a removed key is a change, once the request is recorded', async t => {
  const file = { averaging: { algorithm: 'fragments' } }
  t.like(await after('fragments with a period', {}, { file }), { isSame: false, averaging: { every: 'auto' } })
})

test.serial('the same request on other data is counted anew, but moved data is the same', async t => {
  const text = await readFile('data/a.txt', 'utf8')
  await writeFile('moved.txt', text)
  await writeFile('longer.txt', text.repeat(3))
  t.like(await after('own text in epochs', {}, { flags: '--data moved.txt --epochs 2' }), { isSame: true })
  const longer = await after('own text in epochs', {}, { flags: '--data longer.txt --epochs 2' })
  t.true(longer.steps > 2 * parse(stored('own text in epochs').stored).steps)
})

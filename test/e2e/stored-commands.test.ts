import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { parse } from 'yaml'
import { changesBetween } from '../../src/core/settings/changes.ts'
import { writeDrawnDigits } from '../../src/experiment/simulation/drawn-digits.ts'
import { externalSpecification } from '../../src/peer/external/external-specification.ts'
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
    const run = externalSpecification({ tensors: [{ name: 'weight', shape: [4] }] }, settings)
    await createRun(run, { directory }, new AbortController().signal)
  }
  return await readFile(join(directory, 'run.yaml'), 'utf8')
}

const POOLED = 'averaging.secondMoment'
const SHORTER = 'schedule.warmup sites.leastSteps steps'

/** The settings in which a new run of some of these commands differs today. */
const CHANGED: Record<string, string> = {
  corpus: '',
  large: '',
  'own text': POOLED,
  'fine-tune': `${POOLED} ${SHORTER}`,
  'fine-tune with fragments': `${POOLED} averaging.weight`,
  'secure fine-tune': SHORTER,
  'private fine-tune': '',
  'cnn in epochs': `${POOLED} optimizer.learningRate`,
  loop: POOLED,
}

for (const [i, line] of lines.entries()) {
  const recorded: Recorded = JSON.parse(line)

  test.serial(`${recorded.name}: the command finds the run that fb77b2c3 began`, async t => {
    await mkdir(`old${i}`)
    await writeFile(`old${i}/run.yaml`, recorded.stored)
    t.is(await begin(recorded, `old${i}`), recorded.stored)
  })

  if (recorded.name in CHANGED)
    test.serial(`${recorded.name}: a new run differs in ${CHANGED[recorded.name] || 'nothing'}`, async t => {
      const stored = await begin(recorded, `new${i}`)
      const keys = changesBetween(parse(recorded.stored), parse(stored)).map(({ key }) => key)
      t.is(
        keys
          .filter(key => key !== 'version')
          .toSorted()
          .join(' '),
        CHANGED[recorded.name]!,
      )
      t.is(await begin(recorded, `new${i}`), stored)
    })
}

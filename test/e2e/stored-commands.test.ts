import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { writeDrawnDigits } from '../../src/experiment/simulation/drawn-digits.ts'
import { createRun } from '../../src/peer/launch.ts'
import { externalSpecification } from '../../src/peer/starting/external/external-specification.ts'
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

for (const [i, line] of lines.entries()) {
  const recorded: Recorded = JSON.parse(line)

  test.serial(`${recorded.name}: the command finds the run that fb77b2c3 began`, async t => {
    await mkdir(`old${i}`)
    await writeFile(`old${i}/run.yaml`, recorded.stored)
    t.is(await begin(recorded, `old${i}`), recorded.stored)
  })
}

// Compares the public surface with record.txt, and the product's size with size.json. With --update it records additions
// and falls. A break or a rise also needs --accept '<its line>'.
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual, parseArgs } from 'node:util'
import { addPythonFacts } from './python-facts.ts'
import { addRuntimeFacts } from './runtime-facts.ts'
import { describeSize, measureSize, rises, type Size } from './size.ts'
import { addSourceFacts, openSource } from './source-facts.ts'
import { Surface } from './surface.ts'

const ROOT = join(import.meta.dirname, '../..')
const RECORD = join(import.meta.dirname, 'record.txt')
const SIZE = join(import.meta.dirname, 'size.json')

const { values } = parseArgs({ options: { update: { type: 'boolean' }, accept: { type: 'string', multiple: true } } })
const source = openSource(ROOT)

async function derive(earlier?: Surface): Promise<Surface> {
  const surface = new Surface()
  addSourceFacts(surface, source, earlier)
  addPythonFacts(surface, ROOT)
  await addRuntimeFacts(surface)
  return surface
}

function fail(...lines: string[]): void {
  console.error(lines.join('\n'))
  process.exitCode = 1
}

const notAccepted = (line: string): boolean => !values.accept?.includes(line)

const recorded = Surface.parse(await readFile(RECORD, 'utf8'))
const recordedSize: Size = JSON.parse(await readFile(SIZE, 'utf8'))
const current = await derive()
const size = measureSize(ROOT, source, current)
console.log(describeSize(size, recordedSize).join('\n'))

const breaks = (await derive(recorded)).breaks(recorded).filter(notAccepted)
const risen = rises(size, recordedSize).filter(notAccepted)
if (breaks.length > 0) {
  fail(
    ...breaks,
    '',
    "These changes can break programs, and those that follow the last release's manual must keep working.",
    'Break one only where users gain, and give its upgrade step in CHANGELOG.md. Keep no alias for the old name.',
    "Then, or if the manual never taught it: npm run surface -- --accept '<its line>'",
  )
}
if (risen.length > 0) {
  fail(
    ...risen,
    '',
    'Each release is to be smaller than the last, so delete what your change replaces.',
    "If the rise is needed: npm run surface -- --accept '<its line>'",
  )
}
if (breaks.length + risen.length > 0) process.exit()
if (values.update) {
  await writeFile(RECORD, String(current))
  await writeFile(SIZE, `${JSON.stringify(size, null, 2)}\n`)
} else if (String(current) !== String(recorded)) fail('The public surface has grown. Record it with: npm run surface')
else if (!isDeepStrictEqual(size, recordedSize)) fail('The product has shrunk. Record it with: npm run surface')

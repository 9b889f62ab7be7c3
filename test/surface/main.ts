// Compares the public surface with record.txt. With --update it records additions; a break also needs --accept '<its line>'.
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { addPythonFacts } from './python-facts.ts'
import { addRuntimeFacts } from './runtime-facts.ts'
import { addSourceFacts, openSource } from './source-facts.ts'
import { Surface } from './surface.ts'

const ROOT = join(import.meta.dirname, '../..')
const RECORD = join(import.meta.dirname, 'record.txt')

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

const recorded = Surface.parse(await readFile(RECORD, 'utf8'))
const breaks = (await derive(recorded)).breaks(recorded).filter(line => !values.accept?.includes(line))
const current = String(await derive())
if (breaks.length > 0) {
  fail(
    ...breaks,
    '',
    "These changes can break programs, and those that follow the last release's manual must keep working.",
    'Break one only where users gain, and give its upgrade step in CHANGELOG.md. Keep no alias for the old name.',
    "Then, or if the manual never taught it: npm run surface -- --accept '<its line>'",
  )
} else if (values.update) await writeFile(RECORD, current)
else if (current !== String(recorded)) fail('The public surface has grown. Record it with: npm run surface')

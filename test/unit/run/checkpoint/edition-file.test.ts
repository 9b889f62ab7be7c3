import { rm, writeFile } from 'node:fs/promises'
import test from 'ava'
import { readEdition } from '../../../../src/run/checkpoint/edition-file.ts'
import { openRunDirectory, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { EDITIONS, NEWEST_EDITION, withEdition } from '../../../../src/run/specification/editions.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import { runFolder } from '../../../support/run-folder.ts'

async function claim(folder: string, yaml: string, edition?: number): Promise<void> {
  const directory = await openRunDirectory(folder)
  await directory.claim(parseSpecification(yaml), edition).finally(() => directory.close())
}

test('a directory retains the edition that it began with, also for another run', async t => {
  const paths = runPaths(`${(await runFolder(t)).folder}/run`)
  t.is(await readEdition(paths), NEWEST_EDITION)
  await claim(paths.root, 'steps: 5')
  t.is(await readEdition(paths), NEWEST_EDITION)
  await rm(paths.edition)
  await claim(paths.root, 'steps: 6')
  t.is(await readEdition(paths), EDITIONS.first)
})

test('a later edition and a damaged file are refused, and an editor’s byte order mark is not', async t => {
  const paths = runPaths(`${(await runFolder(t)).folder}/run`)
  await claim(paths.root, 'steps: 5', NEWEST_EDITION + 1)
  await t.throwsAsync(readEdition(paths), { code: 'FORMAT_TOO_NEW', message: /upgrade murmur/ })
  await writeFile(paths.edition, '{"edit')
  await t.throwsAsync(readEdition(paths), { code: 'STORAGE_FAILED', message: /defaults\.json is damaged/ })
  await writeFile(paths.edition, '\uFEFF{"edition": 2}\r\n')
  t.is(await readEdition(paths), 2)
})

test('stored values decide a default only in a directory without an edition, which is no part of the id', t => {
  const run = parseSpecification('averaging: {algorithm: fragments}')
  const stored = [parseSpecification('averaging: {algorithm: fragments, weight: 0.25}')]
  const resolved = (edition: number) => resolveDefaults(withEdition(run, edition), { start: { stored } }).averaging
  t.like(resolved(NEWEST_EDITION), { weight: 0.5 })
  t.not(Reflect.get(resolved(EDITIONS.first), 'weight'), 0.5)
  t.is(runId(withEdition(run, EDITIONS.first)), runId(withEdition(run, NEWEST_EDITION)))
})

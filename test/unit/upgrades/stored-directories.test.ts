// Own process: it changes the working directory, to which the stored paths are relative.
import { cpSync, existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { sha256Of } from '../../../src/core/bytes/sha256.ts'
import { ALL_PEERS } from '../../../src/core/events/telemetry.ts'
import { isSignedBy } from '../../../src/network/libp2p/identity.ts'
import { verifyAudit } from '../../../src/run/audit/verify-audit.ts'
import { readCheckpointFile } from '../../../src/run/checkpoint/checkpoint-file.ts'
import { readEarlierSites } from '../../../src/run/checkpoint/earlier-sites.ts'
import { openCheckpoint } from '../../../src/run/checkpoint/open-checkpoint.ts'
import { readPrivacy } from '../../../src/run/checkpoint/privacy-file.ts'
import { readRunSpecification, runPaths } from '../../../src/run/checkpoint/run-directory.ts'
import { undoneFolder } from '../../../src/run/checkpoint/stored-rounds.ts'
import { openLanguageModel } from '../../../src/run/model/open-language-model.ts'
import { findModel } from '../../../src/run/model-files/find-model.ts'
import { readSources } from '../../../src/run/model-files/model-sources.ts'
import { readDataRecord, readRedaction } from '../../../src/run/own-data/data-record.ts'
import { readPersonalDetails } from '../../../src/run/own-data/details-record.ts'
import { readEvents } from '../../../src/run/records/read-events.ts'
import { readBaseline, readReport } from '../../../src/run/records/report-files.ts'
import { runFeatures } from '../../../src/run/specification/run-features.ts'
import { runId } from '../../../src/run/specification/run-id.ts'
import { murmurInProcess } from '../../support/murmur-in-process.ts'
import { processFolder } from '../../support/tiny-text.ts'

const STORED = join(import.meta.dirname, '../../fixtures/stored')
const COPY = join(processFolder(), 'stored')
const { signal } = new AbortController()

cpSync(STORED, COPY, { recursive: true })
process.env.XDG_CACHE_HOME = join(processFolder(), 'cache')
test.after.always(() => process.chdir(STORED))

/** A release's own folder has a run.yaml too, which is the user's. */
const directories = globSync('*/*/**/run.yaml', { cwd: STORED }).map(dirname).sort()
const releaseOf = (directory: string): string => directory.split(/[\\/]/)[0]!

const linesOf = (path: string): string[] => (existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : [])

const hashesIn = (cwd: string): string[] =>
  globSync('**', { cwd })
    .filter(name => statSync(join(cwd, name)).isFile())
    .map(name => `${name} ${sha256Of(readFileSync(join(cwd, name)))}`)
    .sort()

/** Returns a JSON file's fields without its version and run id; undefined if there is no such file. */
function fieldsOf(directory: string, name: string): Record<string, unknown> | undefined {
  if (!existsSync(join(directory, name))) return undefined
  const { version: _, run: __, ...fields } = JSON.parse(readFileSync(join(directory, name), 'utf8'))
  return fields
}

async function checkModel(t: ExecutionContext, root: string, run: string): Promise<void> {
  for (const name of globSync('*/**/checkpoint-*.safetensors', { cwd: root, exclude: ['rounds', 'compare'] }))
    t.is((await readCheckpointFile(join(root, name))).runId, run, name)
  const { checkpoints } = runPaths(root)
  const { specification } = await openCheckpoint(checkpoints, ({ message }) => t.fail(message))
  t.is(runId(specification), run)
  // One directory has only some of a split model, and only its user's script knows an external one.
  const { stages, experts } = runFeatures(specification)
  if (stages || experts || specification.model.kind === 'external') return
  const places = { audience: 'home', fetchShards: () => Promise.reject(new Error('no shard is missing')) } as const
  const named = (await undoneFolder(root)) ?? root
  const model = await openLanguageModel(await findModel(named, { signal }), places, () => {}, signal)
  t.true(model.memory.parameters.some(Boolean) && model.memory.parameters.every(Number.isFinite))
}

async function checkRecords(t: ExecutionContext, root: string, run: string): Promise<void> {
  const paths = runPaths(root)
  for (const [name, found] of Object.entries({
    'report.json': await readReport(root),
    'baseline.json': await readBaseline(root, run),
    'privacy.json': await readPrivacy(paths.privacy),
    'personal-details.json': await readPersonalDetails(root),
    'model-sources.json': await readSources(root),
    'earlier-sites.json': { sites: await readEarlierSites(paths) },
  })) {
    const stored = fieldsOf(root, name)
    if (stored) t.like(found, stored, name)
  }
  const data = fieldsOf(root, 'own-data.json') as { reading?: { redaction?: { replace: boolean } } } | undefined
  if (data) t.truthy(await readDataRecord(root, run))
  t.is((await readRedaction(root))?.replace, data?.reading?.redaction?.replace)
  if (existsSync(paths.events))
    t.is((await Array.fromAsync(readEvents(paths.events))).length, linesOf(paths.events).length)
  if (existsSync(paths.audit)) {
    const lines = globSync('audit*.jsonl', { cwd: root }).flatMap(name => linesOf(join(root, name)))
    t.is((await verifyAudit(paths.audit, isSignedBy)).records, lines.length)
  }
  if (fieldsOf(root, 'report.json')) t.regex((await murmurInProcess('report', root).ended).stdout, /^Model \w{16}/)
}

test.serial('every release has run directories', t => {
  const releases = globSync('*/', { cwd: STORED }).filter(name => /^[0-9a-f]{7,8}$/.test(name))
  t.true(releases.length >= 13)
  t.deepEqual([...new Set(directories.map(releaseOf))], releases.sort())
})

for (const directory of directories) {
  test.serial(`${directory} opens whole, and stays as it is`, async t => {
    process.chdir(join(COPY, releaseOf(directory)))
    const root = relative('.', join(COPY, directory))
    const paths = runPaths(root)
    const [, run] = /^# Run ([0-9a-f]{32})/.exec(readFileSync(paths.specification, 'utf8'))!
    t.is(runId((await readRunSpecification(paths))!), run!)
    await checkModel(t, root, run!)
    await checkRecords(t, root, run!)
    t.deepEqual(hashesIn(root), hashesIn(join(STORED, directory)))
  })
}

test.serial('the receivers of fragments initiate the exchanges in the events of every release', async t => {
  for (const directory of directories) {
    const { events } = runPaths(join(STORED, directory))
    if (!existsSync(events)) continue
    const stored = linesOf(events).flatMap(line => JSON.parse(line).role ?? [])
    const found = (await Array.fromAsync(readEvents(events))).filter(event => 'role' in event)
    const expected = directory.includes('fragments')
      ? found.map(({ partner }) => (partner === ALL_PEERS ? 'responder' : 'initiator'))
      : stored
    t.deepEqual(
      found.map(({ role }) => role),
      expected,
      directory,
    )
  }
})

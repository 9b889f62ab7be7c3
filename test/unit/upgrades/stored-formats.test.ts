import { copyFile, cp, readFile, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { openTokenFile } from '../../../src/compute/data/tokens/token-file.ts'
import { FORMAT_VERSIONS, type StoredFormat } from '../../../src/core/stored-formats.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { readCellRecord } from '../../../src/experiment/cell-file.ts'
import { isSignedBy } from '../../../src/network/libp2p/identity.ts'
import { decodeTensorList } from '../../../src/peer/external/tensor-list.ts'
import { readAnnouncement } from '../../../src/peer/rounds/announcement.ts'
import { readEnrolledSites } from '../../../src/peer/rounds/enrolled-sites.ts'
import { readEnrolment } from '../../../src/peer/rounds/enrolment.ts'
import { readService } from '../../../src/peer/rounds/in-service.ts'
import { readSiteOptions } from '../../../src/peer/rounds/site-options.ts'
import { readTerms } from '../../../src/peer/rounds/terms.ts'
import { readView } from '../../../src/pretrained/gguf/gguf-view.ts'
import { readFamily } from '../../../src/pretrained/variants/family-file.ts'
import { readTextKind } from '../../../src/pretrained/variants/text-kind-file.ts'
import { parseInvitation } from '../../../src/run/access/invitation.ts'
import { readRevocations, readRunKey } from '../../../src/run/access/run-key.ts'
import { AuditLog } from '../../../src/run/audit/audit-log.ts'
import { verifyAudit } from '../../../src/run/audit/verify-audit.ts'
import { readCheckpoint, writeCheckpoint } from '../../../src/run/checkpoint/checkpoint.ts'
import { readEarlierSites } from '../../../src/run/checkpoint/earlier-sites.ts'
import { openPrivacy } from '../../../src/run/checkpoint/privacy-file.ts'
import {
  openRunDirectory,
  type RunPaths,
  readRunSpecification,
  runPaths,
} from '../../../src/run/checkpoint/run-directory.ts'
import { readRecordedSharing } from '../../../src/run/checkpoint/sharing.ts'
import { readRequest } from '../../../src/run/checkpoint/stored-request.ts'
import { readAdopted } from '../../../src/run/checkpoint/stored-rounds.ts'
import { storeRouter } from '../../../src/run/model/run-router.ts'
import { allowsCopies } from '../../../src/run/model-files/allowed-copies.ts'
import { convertedFolder } from '../../../src/run/model-files/converted-folder.ts'
import { ModelCache } from '../../../src/run/model-files/model-cache.ts'
import { readSources, storeSources } from '../../../src/run/model-files/model-sources.ts'
import { readConsent } from '../../../src/run/own-data/consent-record.ts'
import { readDataRecord } from '../../../src/run/own-data/data-record.ts'
import { readPersonalDetails } from '../../../src/run/own-data/details-record.ts'
import { readEvents } from '../../../src/run/records/read-events.ts'
import { readReport } from '../../../src/run/records/report-files.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { runId } from '../../../src/run/specification/run-id.ts'
import { readBaseline } from '../../../src/tasks/chaos/baseline.ts'
import { readLoopComparison } from '../../../src/tasks/compare/arm-store.ts'
import { murmurInProcess } from '../../support/murmur-in-process.ts'
import { runFolder } from '../../support/run-folder.ts'

const STORED = join(import.meta.dirname, '../../fixtures/stored')
const BASE = (await readFile(join(STORED, 'formats/conversion'), 'utf8')).slice(0, 64)
const TOO_NEW = { code: 'FORMAT_TOO_NEW', message: /^.* is from a newer murmur \(.* format 99?; .*$/ }
const { signal } = new AbortController()

interface Case {
  fixture: string
  /** The same data as version 9 would mark it. */
  newer(text: string, format: StoredFormat): string
  /** Something of its content, which is falsy if the reader ignored the file. */
  read(path: string, paths: RunPaths): Promise<unknown>
}

const json: Case['newer'] = text => JSON.stringify({ ...JSON.parse(text), version: 9 })
const appended: Case['newer'] = text => `${text}{"version":9}\n`
const tagged: Case['newer'] = (text, format) => `murmuration-${format}-9\n${text}`
const retagged: Case['newer'] = (text, format) =>
  text.replace(new RegExp(`murmuration-${format}-\\d`), `murmuration-${format}-9`)
const cacheWith = (note: string): ModelCache => Object.assign(new ModelCache(dirname(note)), { notePath: () => note })

/** A format without a fixture does not compile. */
const cases: Record<StoredFormat, Case> = {
  adopted: { fixture: 'formats/enrolled/adopted.json', newer: json, read: (_, { root }) => readAdopted(root) },
  announcement: {
    fixture: 'formats/enrolled/announcement.json',
    newer: json,
    read: (_, paths) => readAnnouncement(paths),
  },
  audit: {
    fixture: '54f69a79/private/audit.jsonl',
    newer: appended,
    read: async path => (await verifyAudit(path, async () => true)).signed,
  },
  baseline: {
    fixture: 'formats/undisturbed.json',
    newer: json,
    read: path => readBaseline(path, { run: 'run', peers: 2 }),
  },
  cell: { fixture: 'formats/cell.json', newer: text => text.replace('"format":1', '"format":9'), read: readCellRecord },
  checkpoint: {
    fixture: '46fdce2/run/checkpoints/checkpoint-0000000400.safetensors',
    newer: retagged,
    read: (_, { root }) => readCheckpoint(root),
  },
  comparison: {
    fixture: 'formats/loop.json',
    newer: json,
    read: path => readLoopComparison(path, 'c2e941eff2516c8c56d3d872990bff2ac55d042241c92496ed381e3eda84f408'),
  },
  consent: { fixture: 'formats/consent.json', newer: json, read: (_, { root }) => readConsent(root) },
  conversion: {
    fixture: 'formats/conversion',
    newer: tagged,
    async read(path, { root }) {
      await copyFile(join(STORED, '54f69a79/base.gguf'), join(root, `${BASE}.gguf`))
      return await convertedFolder(root, cacheWith(path), { signal })
    },
  },
  'earlier-sites': {
    fixture: 'd663b0e6/site-a/earlier-sites.json',
    newer: json,
    read: async (_, paths) => (await readEarlierSites(paths)).length,
  },
  enrolled: {
    fixture: 'formats/enrolled/enrolled.json',
    newer: json,
    read: async (_, paths) => (await readEnrolledSites(paths)).length,
  },
  enrolment: { fixture: 'formats/enrolled/enrolment.json', newer: json, read: (_, paths) => readEnrolment(paths) },
  events: {
    fixture: '46fdce2/run/events.jsonl',
    newer: appended,
    read: async path => (await Array.fromAsync(readEvents(path))).length,
  },
  family: { fixture: 'formats/family.json', newer: json, read: (_, { root }) => readFamily(root) },
  invitations: {
    fixture: '54f69a79/private/invitations.txt',
    newer: tagged,
    read: async (_, { root }) => (await murmurInProcess('invite', root).ended).stdout,
  },
  key: { fixture: '54f69a79/private/run.key', newer: tagged, read: (_, paths) => readRunKey(paths) },
  'model-sources': {
    fixture: 'formats/model-sources.json',
    newer: json,
    read: async (_, { root }) => (await readSources(root)).base,
  },
  models: { fixture: '54f69a79/adapter/models.txt', newer: tagged, read: (_, paths) => allowsCopies(paths, BASE) },
  'own-data': {
    fixture: 'formats/own-data.json',
    newer: json,
    read: (_, { root }) => readDataRecord(root, 'a'.repeat(32)),
  },
  'personal-details': {
    fixture: 'formats/personal-details.json',
    newer: json,
    read: (_, { root }) => readPersonalDetails(root),
  },
  privacy: { fixture: '54f69a79/private/privacy.json', newer: json, read: (_, paths) => openPrivacy(paths, undefined) },
  report: { fixture: 'formats/report.json', newer: json, read: (_, { root }) => readReport(root) },
  request: {
    fixture: 'formats/request.json',
    newer: json,
    read: async (_, paths) =>
      readRequest({
        directory: paths.root,
        specification: parseSpecification(await readFile(join(STORED, '46fdce2/run/run.yaml'), 'utf8')),
      }),
  },
  revocations: { fixture: 'formats/revoked.json', newer: json, read: (_, paths) => readRevocations(paths) },
  router: {
    fixture: '54f69a79/experts/router.bin',
    newer: tagged,
    read: async (_, paths) =>
      storeRouter(paths, (await readRunSpecification(paths))!, () => Promise.reject(new Error('not read'))),
  },
  sharing: { fixture: 'formats/sharing.json', newer: json, read: (_, { root }) => readRecordedSharing(root) },
  site: { fixture: 'formats/enrolled/site.json', newer: json, read: (_, paths) => readSiteOptions(paths) },
  service: { fixture: 'formats/enrolled/service.json', newer: json, read: (_, { root }) => readService(root) },
  source: {
    fixture: 'formats/source',
    newer: tagged,
    async read(path, { root }) {
      await storeSources(
        root,
        [{ key: 'teacher', file: { file: 'owner/name', sha256: BASE, bytes: 1 } }],
        cacheWith(path),
      )
      return (await readSources(root)).teacher
    },
  },
  specification: {
    fixture: '46fdce2/run/run.yaml',
    newer: text => `${text}version: 99\nunknown: true\n`,
    read: (_, paths) => readRunSpecification(paths),
  },
  tensors: {
    fixture: 'formats/tensors.json',
    newer: json,
    read: async path => decodeTensorList(await readFile(path), path),
  },
  terms: {
    fixture: 'formats/enrolled/terms.json',
    newer: json,
    read: async (_, { root }) => (await readTerms(root)).accepted?.specification.origin,
  },
  'text-kind': {
    fixture: 'formats/whole.text-kind.json',
    newer: json,
    read: (_, { root }) => readTextKind(join(root, 'whole.gguf')),
  },
  ticket: {
    fixture: '54f69a79/private/invitations.txt',
    newer: text => text.replace(/#\w+\./, '$&v9-'),
    read: async path => parseInvitation((await readFile(path, 'utf8')).split('\n')[0]!).ticket,
  },
  tokens: {
    fixture: 'formats/corpus.tokens',
    newer: retagged,
    async read(path) {
      const file = openTokenFile(path, 'identity', 256)
      file?.close()
      return file?.length
    },
  },
  view: { fixture: 'formats/base.gguf-view', newer: json, read: readView },
}

async function copyOf(t: ExecutionContext, format: StoredFormat): Promise<{ path: string; paths: RunPaths }> {
  const { fixture } = cases[format]
  const root = join((await runFolder(t)).folder, 'copy')
  await cp(join(STORED, dirname(fixture)), root, { recursive: true })
  return { path: join(root, basename(fixture)), paths: runPaths(root) }
}

async function makeNewer(format: StoredFormat, path: string): Promise<string> {
  const text = cases[format].newer(await readFile(path, 'latin1'), format)
  await writeFile(path, text, 'latin1')
  return text
}

for (const format of Object.keys(FORMAT_VERSIONS) as StoredFormat[]) {
  test(`${format}: the fixture opens, and a newer file says so and stays`, async t => {
    const { path, paths } = await copyOf(t, format)
    const { read } = cases[format]
    t.truthy(await read(path, paths))
    const newer = await makeNewer(format, path)
    await t.throwsAsync(read(path, paths), TOO_NEW)
    t.true((await readFile(path, 'latin1')) === newer)
  })
}

test('a run directory with a newer file is not opened for writing', async t => {
  for (const format of [
    'audit',
    'events',
    'invitations',
    'key',
    'models',
    'privacy',
    'revocations',
    'router',
  ] as const) {
    const { path, paths } = await copyOf(t, format)
    await makeNewer(format, path)
    await t.throwsAsync(openRunDirectory(paths.root), TOO_NEW, format)
  }
})

test('a newer checkpoint is neither skipped for an older one nor replaced', async t => {
  const { path, paths } = await copyOf(t, 'checkpoint')
  const { state } = await readCheckpoint(path)
  await copyFile(path, path.replace('0400.', '0300.'))
  await makeNewer('checkpoint', path)
  await t.throwsAsync(readCheckpoint(paths.root), TOO_NEW)
  await t.throwsAsync(writeCheckpoint(paths.root, state, { keep: 1 }), TOO_NEW)
})

test('status reports newer events', async t => {
  const { path, paths } = await copyOf(t, 'events')
  await makeNewer('events', path)
  await t.throwsAsync(murmurInProcess('status', paths.root).ended, TOO_NEW)
})

test('an audit log of the first version goes on in the newest, and verifies as one chain', async t => {
  const { path } = await copyOf(t, 'audit')
  const before = await readFile(path, 'utf8')
  const log = new AuditLog({ clock: systemClock, warn: error => t.fail(error.message) }, { path, peer: 'a', run: 'b' })
  await log.start()
  await log.close()
  const after = await readFile(path, 'utf8')
  t.true(after.startsWith(before))
  t.like(JSON.parse(after.slice(before.length)), { version: FORMAT_VERSIONS.audit, type: 'session' })
  t.is((await verifyAudit(path, isSignedBy)).records, before.split('\n').length)
})

test('a privacy ledger of the first version is replaced by the newest, with all that was spent', async t => {
  const { path, paths } = await copyOf(t, 'privacy')
  const before = JSON.parse(await readFile(path, 'utf8'))
  const { ledger } = (await openPrivacy(paths, undefined))!
  await ledger.write(ledger.spent)
  t.like(JSON.parse(await readFile(path, 'utf8')), { ...before, version: FORMAT_VERSIONS.privacy })
})

test('a version in the file of a user does not change the run', t => {
  t.is(runId(parseSpecification('steps: 5\nversion: 1')), runId(parseSpecification('steps: 5')))
})

import { rmSync } from 'node:fs'
import test, { type ExecutionContext } from 'ava'
import { systemClock as clock } from '../../../../src/core/time/clock.ts'
import { SigningKey } from '../../../../src/network/access/signatures.ts'
import { ticketForOne } from '../../../../src/network/access/ticket.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { announce, readAnnouncement } from '../../../../src/peer/rounds/announcement.ts'
import { Announcer } from '../../../../src/peer/rounds/announcer.ts'
import { noteEnrolledSite, readEnrolledSites } from '../../../../src/peer/rounds/enrolled-sites.ts'
import { readAdmission } from '../../../../src/peer/rounds/enrolment.ts'
import { markLeft } from '../../../../src/peer/sites/left-file.ts'
import { groupId } from '../../../../src/run/access/run-key.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { folderWith } from '../../../support/data-files.ts'
import { until } from '../../../support/until.ts'

const key = new SigningKey()
const group = groupId(key.publicKey)
const { signal } = new AbortController()

const roundOf = (run: string, deadline = clock.date() + 3_600_000) => ({
  round: { number: 1, run: run.repeat(32), specification: '', addresses: [], deadline, minimum: 1, isOver: false },
})

function sites(t: ExecutionContext) {
  const network = memoryNetwork()
  return async (
    name: string,
    { knows = [] as string[], hasKey = false, signer = key, scope = group, self = name } = {},
  ) => {
    const paths = runPaths(folderWith({}))
    const transport = network.transport(name)
    await transport.start()
    const enrolment = {
      group,
      publicKey: key.publicKey,
      key: hasKey ? key : undefined,
      addresses: knows.map(other => `/memory/${other}`),
      ticketOf: (peer: string) => ticketForOne(signer, scope, peer),
    }
    const announcer = new Announcer({ transport, clock }, { paths, enrolment, name, self })
    t.teardown(async () => {
      await announcer[Symbol.asyncDispose]()
      await transport.stop()
    })
    await announcer.start()
    const hear = async () => {
      await announcer.hear(60_000, signal)
      return await readAnnouncement(paths)
    }
    return { paths, announcer, hear }
  }
}

test('an announcement reaches a site through another, and an older one does not replace it', async t => {
  const site = sites(t)
  const a = await site('a', { hasKey: true })
  await announce(a.paths, key, roundOf('1'))
  await announce(a.paths, key, roundOf('2'))
  const b = await site('b', { knows: ['a'] })
  const c = await site('c', { knows: ['b'] })
  await announce(c.paths, key, roundOf('1'))
  await until(async () => (await c.hear())?.sequence === 2)
  await until(async () => (await readAdmission(b.paths, '2'.repeat(32))) !== undefined)
  t.is((await b.hear())?.round?.run, '2'.repeat(32))
  t.is(await readAdmission(c.paths, '2'.repeat(32)), undefined, 'only a holder of the key admits')
})

test('a site is enrolled under its name with combining marks', async t => {
  const site = sites(t)
  const a = await site('a', { hasKey: true })
  await site('दिल्ली', { knows: ['a'] })
  await until(async () => (await readEnrolledSites(a.paths)).length > 0)
  t.like(await readEnrolledSites(a.paths), [{ name: 'दिल्ली' }])
})

test("a command tells its directory's own site, but does not list it among the others", async t => {
  const site = sites(t)
  await site('a', { hasKey: true })
  await site('b')
  const command = await site('command', { knows: ['a', 'b'], hasKey: true, self: 'a' })
  await announce(command.paths, key, roundOf('1'))
  await until(async () => (await command.announcer.tell(60_000, signal)) === 2)
  t.deepEqual(
    (await readEnrolledSites(command.paths)).map(({ peer }) => peer),
    ['b'],
  )
})

test("a stranger's ticket, or one for a single run, hears nothing", async t => {
  const site = sites(t)
  await announce((await site('a', { hasKey: true })).paths, key, roundOf('1'))
  t.is(await (await site('b', { knows: ['a'], signer: new SigningKey() })).hear(), undefined)
  t.is(await (await site('c', { knows: ['a'], scope: '1'.repeat(32) })).hear(), undefined)
  t.is((await (await site('d', { knows: ['a'] })).hear())?.sequence, 1)
})

test('an announcement that the key has not signed is ignored', async t => {
  const site = sites(t)
  await announce((await site('a')).paths, new SigningKey(), roundOf('1'))
  t.is(await (await site('b', { knows: ['a'] })).hear(), undefined)
})

test('a site that comes after the deadline gets no ticket', async t => {
  const site = sites(t)
  const late = roundOf('1', clock.date() - 1)
  await announce((await site('a', { hasKey: true })).paths, key, late)
  const b = await site('b', { knows: ['a'] })
  await b.hear()
  t.is((await b.hear())?.round?.run, late.round.run)
  t.is(await readAdmission(b.paths, late.round.run), undefined)
})

test('two announcements of one number are disputed until the next', async t => {
  const site = sites(t)
  const [a, b] = [await site('a', { hasKey: true }), await site('b', { hasKey: true })]
  await announce(a.paths, key, roundOf('1'))
  await announce(b.paths, key, roundOf('2'))
  const c = await site('c', { knows: ['a', 'b'] })
  await until(async () => (await c.hear())?.isDisputed === true)
  await announce(a.paths, key, roundOf('3'))
  await until(async () => (await c.hear())?.sequence === 2)
  t.is((await c.hear())?.isDisputed, undefined)
})

test('a departure reaches the organizer through another site, and the site that left hears that', async t => {
  const site = sites(t)
  const [b, c] = [await site('b'), await site('c', { knows: ['b'] })]
  await until(async () => b.announcer.knows('c'))
  await markLeft(c.paths.root, group)
  await until(async () => !b.announcer.knows('c'))
  const a = await site('a', { hasKey: true })
  await noteEnrolledSite(a.paths, { peer: 'c', name: 'c', serial: '', seenAt: 0 })
  await a.announcer.transport.dial('/memory/b', signal)
  await until(async () => a.announcer.knows('b'))
  t.deepEqual(
    (await readEnrolledSites(a.paths)).map(({ name }) => name),
    ['b'],
  )
  t.falsy(c.announcer.removed)
  await c.announcer.transport.dial('/memory/a', signal)
  await until(async () => c.announcer.removed !== undefined)
})

test('a site that can store nothing still answers, and says that it has failed', async t => {
  const site = sites(t)
  rmSync((await site('b')).paths.root, { recursive: true })
  const a = await site('a', { hasKey: true, knows: ['b'] })
  await until(async () => (await readEnrolledSites(a.paths))[0]?.state?.kind === 'failed')
  t.deepEqual((await readEnrolledSites(a.paths))[0]?.state, { kind: 'failed', code: 'STORAGE_FAILED' })
})

import { appendFile, mkdir, mkdtemp, readFile, rm, rmdir, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { type Clock, systemClock } from '../../../../src/core/time/clock.ts'
import { isSignedBy, loadIdentity, signAs } from '../../../../src/network/libp2p/identity.ts'
import { AuditLog } from '../../../../src/run/audit/audit-log.ts'
import { type AuditRecord, MOST_LISTED, rotatedPath } from '../../../../src/run/audit/audit-record.ts'
import { readAudit, verifyAudit } from '../../../../src/run/audit/verify-audit.ts'
import { exchangeEvent } from '../records/events.ts'

/** No deadline passes, however busy this machine is. */
const clock: Clock = {
  ...systemClock,
  sleep: (_, signal) => new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason))),
}

const joined = (peer: string): TelemetryEvent => ({ type: 'membership', change: 'joined', peer, live: 2 })
const checkpoint: TelemetryEvent = {
  ...{ type: 'checkpoint', step: 5, path: '/runs/a/checkpoints/c.safetensors', bytes: 9, ms: 1 },
  sha256: 'ab'.repeat(32),
}

/** A peer with a key, whose sessions each record some events. */
async function openPeer(t: ExecutionContext, init: { maxBytes?: number } = {}) {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-audit-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const path = join(folder, 'audit.jsonl')
  const key = join(folder, 'identity.key')
  const { peerIdFromPrivateKey } = await import('@libp2p/peer-id')
  const peer = peerIdFromPrivateKey(await loadIdentity(key)).toString()
  const session = async (...events: TelemetryEvent[]) => {
    const warnings: Error[] = []
    const components = { clock, sign: (data: Uint8Array) => signAs(key, data) }
    const log = new AuditLog(
      { ...components, warn: error => warnings.push(error) },
      { path, peer, run: 'run', ...init },
    )
    await log.start()
    for (const event of events) log.write({ ...event, time: 1, by: peer })
    await log.close()
    t.deepEqual(warnings, [])
  }
  const verify = (head?: string) => verifyAudit(path, isSignedBy, head)
  const records = async () => {
    const found: AuditRecord[] = []
    for await (const { record } of readAudit(path, isSignedBy)) found.push(record)
    return found
  }
  return { path, peer, session, verify, records }
}

test('the records of several sessions are one signed chain', async t => {
  const { peer, session, verify, records } = await openPeer(t)
  await session(joined('b'), exchangeEvent(), exchangeEvent(), checkpoint)
  await session()
  const types = ['session', 'signature', 'membership', 'exchanges', 'parameters', 'signature', 'session', 'signature']
  t.deepEqual(
    (await records()).map(({ type }) => type),
    types,
  )
  const { records: count, signed, peers } = await verify()
  t.deepEqual({ count, signed, peers }, { count: 8, signed: 8, peers: [peer] })
  const [, , , exchanges] = await records()
  t.like(exchanges, { listed: [{ count: 2, weight: 2 * exchangeEvent().weight }], unlisted: 0 })
})

test('answers to other peers are added up by who asked and which model answered, without their text', async t => {
  const { session, records } = await openPeer(t)
  const event = { type: 'answer', role: 'responder', partner: 'b', model: 'm', outcome: 'ok', ms: 1 } as const
  await session(
    { ...event, asked: 3, answered: 20 },
    { ...event, asked: 4, answered: 1, outcome: 'cancelled' },
    { ...event, asked: 5, answered: 6, role: 'initiator' },
  )
  const [answers] = (await records()).filter(({ type }) => type === 'answers')
  t.like(answers, { listed: [{ partner: 'b', model: 'm', count: 2, asked: 7, answered: 21 }], unlisted: 0 })
})

test('no line can be changed, removed or moved', async t => {
  const { path, session, verify } = await openPeer(t)
  await session(joined('b'), checkpoint)
  const lines = (await readFile(path, 'utf8')).trimEnd().split('\n')
  const altered = lines.flatMap((line, i) => {
    const before = lines.slice(0, i)
    const after = lines.slice(i + 1)
    const changes = [
      [...before, line.replace(/"time":\d/, '"time":0'), ...after],
      [...before, line, line, ...after],
    ]
    const isLast = after.length === 0
    return isLast
      ? changes.slice(1)
      : [...changes, [...before, ...after], [...before, after[0]!, line, ...after.slice(1)]]
  })
  for (const changed of altered) {
    await writeFile(path, `${changed.join('\n')}\n`)
    await t.throwsAsync(verify(), { code: 'RECORD_INVALID' }, changed.join('\n'))
  }
  t.is(altered.length, 4 * lines.length - 3)
})

test('a chain that somebody else continued or signed is none of its peer', async t => {
  const [own, other] = [await openPeer(t), await openPeer(t)]
  await own.session()
  await other.session()
  const forged = (await readFile(other.path, 'utf8')).replaceAll(other.peer, own.peer)
  await writeFile(own.path, forged)
  await t.throwsAsync(own.verify(), { code: 'RECORD_INVALID' })
})

test('removed last records are found by a head that was noted elsewhere', async t => {
  const { path, session, verify } = await openPeer(t)
  await session()
  const before = await readFile(path)
  await session(checkpoint)
  const { head } = await verify()
  await t.notThrowsAsync(verify(head))
  await writeFile(path, before)
  await t.notThrowsAsync(verify())
  await t.throwsAsync(verify(head), { code: 'RECORD_INVALID', message: /the chain once had the head/ })
})

test('a line that a crash cut short breaks no chain', async t => {
  const { path, session, verify } = await openPeer(t)
  await session(checkpoint)
  await appendFile(path, '{"previous":"12')
  await t.notThrowsAsync(verify())
  await session(joined('c'))
  t.is((await verify()).records, 8)
})

test('however many peers there are, a record stays short', async t => {
  const { session, records } = await openPeer(t)
  const many = Array.from({ length: 1000 }, (_, i) => [joined(`${i}`), { ...exchangeEvent(), partner: `${i}` }])
  await session(...many.flat())
  const [membership, exchanges] = (await records()).slice(2)
  const expected = { unlisted: 1000 - MOST_LISTED }
  t.like(membership, expected)
  t.like(exchanges, expected)
})

test('what a full disk kept back is written at the end, with all that came later', async t => {
  const { path, records } = await openPeer(t)
  const warnings: Error[] = []
  const log = new AuditLog({ clock, warn: error => warnings.push(error) }, { path, peer: 'a', run: 'run' })
  await mkdir(path) // nothing can be appended to a folder
  await log.start()
  await rmdir(path)
  log.write({ ...checkpoint, time: 1, by: 'a' })
  await log.close()
  t.is(warnings.length, 1)
  t.deepEqual(
    (await records()).map(({ type }) => type),
    ['session', 'parameters'],
  )
})

test('a full log is rotated, and both files are verified as one chain', async t => {
  const { path, session, verify } = await openPeer(t, { maxBytes: 2000 })
  const heads: string[] = []
  for (let i = 0; i < 12; i++) {
    await session(checkpoint)
    heads.push((await verify(heads.at(-1))).head)
  }
  const rotated = await readFile(rotatedPath(path), 'utf8')
  t.true(rotated.length + (await readFile(path)).length < 6000)
  t.truthy((await verify()).continues)
  await t.throwsAsync(verify(heads[0]), { message: /older than the records that are kept/ })
  await writeFile(rotatedPath(path), rotated.replace(/.*\n$/, ''))
  await t.throwsAsync(verify(), { message: /does not follow the last line of .*audit\.1\.jsonl/ })
})

import test, { type ExecutionContext } from 'ava'
import { removalOf, revoke } from '../../../../src/network/access/revocations.ts'
import { RunAccess } from '../../../../src/network/access/run-access.ts'
import { SigningKey } from '../../../../src/network/access/signatures.ts'
import {
  decodeTicket,
  encodeTicket,
  type Ticket,
  ticketForAll,
  ticketForOne,
} from '../../../../src/network/access/ticket.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { MAX_PUBLISH_BYTES, type Transport } from '../../../../src/network/transport.ts'
import { shownTicket } from '../../../../src/run/access/run-key.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const { signal } = new AbortController()
const run = '0123456789abcdef0123456789abcdef'
const key = new SigningKey()
/** Seconds since the epoch when a test begins. */
const now = Math.floor(virtualClock().date() / 1000)

/** Peers that all know each other, each with its ticket or none, which answer a question and count the messages of a topic. */
async function swarm(t: ExecutionContext, tickets: Record<string, Ticket | undefined>) {
  const network = memoryNetwork()
  const clock = virtualClock()
  const heard: Record<string, string[]> = {}
  const peers: Record<string, { access: RunAccess; transport: Transport }> = {}
  for (const [id, ticket] of Object.entries(tickets)) {
    const access = new RunAccess({ clock }, { onExcluded: ({ message }) => heard[id]!.push(message) })
    const transport = await access.guard(network.transport(id), ticket)
    await transport.start()
    t.teardown(() => transport.stop())
    await transport.handle('/question/1', channel => channel.send(new Uint8Array([7]), signal))
    heard[id] = []
    await transport.subscribe('topic', (from, data) => {
      heard[id]!.push(`${from} ${new TextDecoder().decode(data)}`)
      return 'accept'
    })
    for (const other of Object.keys(peers)) {
      await transport.dial(`/memory/${other}`, signal).catch(() => {}) // strangers are refused, and stay connected
    }
    peers[id] = { access, transport }
  }
  const ask = async (from: string, to: string) => {
    const channel = await peers[from]!.transport.open(to, '/question/1', signal)
    return (await channel.receive(signal))[0]
  }
  const settle = () => clock.advance(0)
  return { peers, heard, ask, settle, network, clock }
}

test('members reach each other, whichever ticket they have, also without the peer that signed it', async t => {
  const open = ticketForAll(key, run, now + 60)
  const { ask, peers, heard, settle } = await swarm(t, { a: open, b: open, c: ticketForOne(key, run, 'c') })
  for (const [from, to] of ['ab', 'ba', 'bc', 'ca']) t.is(await ask(from!, to!), 7)
  await peers.c!.transport.publish('topic', new TextEncoder().encode('hello'))
  await settle()
  t.deepEqual(heard, { a: ['c hello'], b: ['c hello'], c: [] })
})

test('a joiner publishes the longest message with its credential', async t => {
  const open = ticketForAll(key, run)
  const { peers, heard, settle } = await swarm(t, { a: open, b: open })
  const longest = 'x'.repeat(MAX_PUBLISH_BYTES)
  await peers.b!.transport.publish('topic', new TextEncoder().encode(longest))
  await settle()
  t.deepEqual(heard.a, [`b ${longest}`])
  const tooLong = new Uint8Array(MAX_PUBLISH_BYTES + 1)
  await t.throwsAsync(peers.b!.transport.publish('topic', tooLong), { code: 'MESSAGE_INVALID' })
})

test('a credential is shown again on a connection that stalled, but not to a peer that refused it', async t => {
  const [network, clock] = [memoryNetwork(), virtualClock()]
  const open = ticketForAll(key, run)
  const tickets = { a: open, b: open, foreign: ticketForAll(new SigningKey(), run) }
  const [accesses, opened] = [new Map<string, RunAccess>(), new Map<string, number>()]
  const plain = new Map(Object.keys(tickets).map(id => [id, network.transport(id)]))
  let isStalled = true
  for (const [id, ticket] of Object.entries(tickets)) {
    const transport = plain.get(id)!
    const stalling = deriveTransport(transport, {
      open: (...call) => {
        opened.set(id, (opened.get(id) ?? 0) + 1)
        return isStalled ? new Promise(() => {}) : transport.open(...call)
      },
    })
    accesses.set(id, new RunAccess({ clock }))
    await (await accesses.get(id)!.guard(stalling, ticket)).start()
    t.teardown(() => transport.stop())
  }
  for (const other of ['b', 'foreign']) await plain.get('a')!.dial(`/memory/${other}`, signal)
  await clock.advance(0)
  isStalled = false
  t.false(accesses.get('a')!.admits('b'))
  for (let i = 0; i < 100; i++) await clock.advance(1000)
  t.true(accesses.get('a')!.admits('b') && accesses.get('b')!.admits('a'))
  t.is(opened.get('foreign'), 2)
})

test('a stranger reaches nothing, and learns why', async t => {
  const open = ticketForAll(key, run)
  const foreign = ticketForAll(new SigningKey(), run)
  const strangers = {
    without: undefined,
    foreign,
    elsewhere: ticketForAll(key, 'f'.repeat(32)),
  }
  const { ask, peers, heard, settle, network } = await swarm(t, { a: open, b: open, ...strangers })
  const reasons = {
    without: /private.*ask/,
    foreign: /not valid/,
    elsewhere: /not valid/,
  }
  for (const [id, message] of Object.entries(reasons)) {
    await t.throwsAsync(ask(id, 'a'), { code: 'NOT_ADMITTED', message }, id)
    await peers[id]!.transport.publish('topic', new TextEncoder().encode('lie'))
  }
  const bare = network.transport('bare')
  await bare.start()
  await bare.dial('/memory/a', signal)
  const channel = await bare.open('a', '/question/1', signal)
  await t.throwsAsync(channel.receive(signal), { code: 'CHANNEL_BROKEN' })
  await settle()
  t.deepEqual([heard.a, heard.b], [[], []])
  t.is(await ask('a', 'b'), 7)
})

test('a credential is of use to its own peer alone', async t => {
  const open = ticketForAll(key, run)
  const { peers, heard, settle, network } = await swarm(t, { a: open, b: open })
  const spy = network.transport('spy')
  await spy.start()
  const seen: Uint8Array[] = []
  await spy.subscribe('topic', (_, data) => {
    seen.push(data)
    return 'accept'
  })
  for (const to of ['a', 'b']) await spy.dial(`/memory/${to}`, signal)
  await peers.a!.transport.publish('topic', new TextEncoder().encode('hello'))
  await settle()
  t.is(seen.length, 1)
  await spy.publish('topic', seen[0]!)
  await settle()
  t.deepEqual(heard.b, ['a hello'])
  const asOther = { ...deriveTransport(network.transport('thief'), {}), id: 'a' }
  const thief = await new RunAccess({ clock: virtualClock() }).guard(asOther, ticketForOne(key, run, 'a'))
  await thief.start()
  await t.throwsAsync(thief.dial('/memory/b', signal), { code: 'NOT_ADMITTED', message: /not valid/ })
})

test('whoever is revoked is out, everywhere and at once; a shorter or forged list changes nothing', async t => {
  const [first, second] = [ticketForAll(key, run), ticketForAll(key, run)]
  const { ask, peers, heard, settle } = await swarm(t, { a: first, b: first, c: first, d: second })
  for (const to of ['b', 'c']) t.is(await ask('d', to), 7)
  peers.a!.access.adopt(revoke(new SigningKey(), run, [], 'b'))
  t.is(await ask('b', 'a'), 7)
  const list = revoke(key, run, [], 'd')
  peers.a!.access.adopt(list)
  await settle()
  for (const other of ['a', 'b', 'c']) {
    t.false(peers[other]!.access.admits('d'), other)
    await t.throwsAsync(ask('d', other), { code: 'NOT_ADMITTED', message: /revoked/ })
  }
  t.deepEqual([heard.c, heard.d], [[], ['The run has revoked this peer or its invitation']])
  peers.a!.access.adopt({ revoked: [], signature: '' })
  t.false(peers.a!.access.admits('d'))
  t.is(await ask('b', 'c'), 7)
})

test('a removal closes all shared tickets to new identities, until the next removal closes the new one', async t => {
  const [old, other] = [shownTicket(key, run), ticketForAll(key, run)]
  const first = revoke(key, run, [], ...removalOf(undefined, 'gone', ['a', 'b', 'gone']))
  const renewed = decodeTicket(encodeTicket(shownTicket(key, run, first.revoked)), run)
  t.notDeepEqual(Buffer.from(renewed.secret!), Buffer.from(old.secret!))
  const outside = { gone: renewed, again: old, second: other, forged: { ...old, generation: 1 } }
  const inside = { a: old, b: other, fresh: renewed, alone: ticketForOne(key, run, 'alone') }
  const { ask, peers, heard, settle } = await swarm(t, { ...inside, ...outside })
  peers.a!.access.adopt(first)
  await settle()
  for (const id of ['a', 'fresh', 'alone']) t.is(await ask(id, 'b'), 7)
  for (const id of Object.keys(outside)) await t.throwsAsync(ask(id, 'b'), { code: 'NOT_ADMITTED' }, id)
  t.regex(heard.again!.join(), /closed to newcomers/)
  t.deepEqual(revoke(key, run, first.revoked, ...removalOf(first, 'gone', ['again'])), first)
  peers.a!.access.adopt(revoke(key, run, first.revoked, ...removalOf(first, 'alone', [])))
  await settle()
  await t.throwsAsync(ask('fresh', 'b'), { message: /closed to newcomers/ })
  t.is(await ask('a', 'b'), 7)
})

test('a member is out when its ticket expires', async t => {
  const { ask, peers, clock, network } = await swarm(t, {
    a: ticketForOne(key, run, 'a'),
    b: ticketForAll(key, run, now + 3600),
  })
  t.is(await ask('b', 'a'), 7)
  await clock.advance(3_700_000)
  t.false(peers.a!.access.admits('b'))
  network.cut('a', 'b')
  network.mend('a', 'b')
  await t.throwsAsync(peers.b!.transport.dial('/memory/a', signal), { code: 'NOT_ADMITTED', message: /expired/ })
})

test('a ticket that this peer cannot use is refused before anybody is asked', async t => {
  const transport = memoryNetwork().transport('a')
  const enter = (ticket: Ticket) => new RunAccess({ clock: virtualClock() }).guard(transport, ticket)
  await t.throwsAsync(enter(ticketForOne(key, run, 'b')), {
    code: 'NOT_ADMITTED',
    message: /another peer.*this peer is a/,
  })
  await t.throwsAsync(enter(ticketForAll(key, run, now - 3600)), {
    code: 'NOT_ADMITTED',
    message: /expired at 2023.*clock/,
  })
})

test('a public run admits everybody', async t => {
  const { ask, heard, peers, settle } = await swarm(t, { a: undefined, b: undefined })
  t.is(await ask('a', 'b'), 7)
  await peers.a!.transport.publish('topic', new TextEncoder().encode('hello'))
  await settle()
  t.deepEqual(heard.b, ['a hello'])
})

import test, { type ExecutionContext } from 'ava'
import { silentTelemetry } from '../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { AVERAGE_PROTOCOL } from '../../../src/exchange/pairing/protocol.ts'
import { SPARSE_PROTOCOL } from '../../../src/exchange/sparse/protocol.ts'
import { deriveTransport } from '../../../src/network/derived-transport.ts'
import { statusTopic } from '../../../src/network/membership/membership.ts'
import { memoryNetwork } from '../../../src/network/memory.ts'
import { protocolMismatch } from '../../../src/network/protocol-mismatch.ts'
import type { TopicValidator } from '../../../src/network/transport.ts'
import { findRun } from '../../../src/peer/connection/find-run.ts'
import { VersionWatch } from '../../../src/peer/connection/version-watch.ts'
import { runFolder } from '../../support/run-folder.ts'
import { SwarmInProcess, tinySpecification } from '../../support/swarm-in-process.ts'

const { signal } = new AbortController()

for (const [family, algorithm] of [
  ['average', 'pairwise'],
  ['round', 'local-sgd'],
  ['state', 'pairwise'],
  ['sparse', 'sparse'],
]) {
  test.serial(
    `a joiner with another ${family} protocol exits and names both versions; the founder trains on`,
    async t => {
      const { text } = await runFolder(t)
      const swarm = new SwarmInProcess(t, tinySpecification(text, { steps: 1e9, averaging: { algorithm, every: 5 } }))
      const founder = await swarm.add('founder')
      await founder.event('step')
      const plain = swarm.network.transport('joiner')
      const newer = (protocol: string): string => protocol.replace(new RegExp(`/${family}/[0-9.]+`), `/${family}/9.0.0`)
      swarm.network.transport = () =>
        deriveTransport(plain, {
          open: (peer, protocol, until) => plain.open(peer, newer(protocol), until),
          publish: (topic, data) => plain.publish(newer(topic), data),
          subscribe: (topic, validate) => plain.subscribe(newer(topic), validate),
          handle: (protocol, handler) => plain.handle(newer(protocol), handler),
        })
      const joiner = await swarm.add('joiner', { introducer: 'founder', dials: ['founder'] })
      const message = new RegExp(`supports /murmuration/${family}/[1-8].0.0.*, this peer /murmuration/${family}/9.0.0`)
      await t.throwsAsync(joiner.ended, { code: 'PROTOCOL_MISMATCH', message })
      const last = founder.all('step').at(-1)!.step
      await founder.event('step', ({ step }) => step > last + 10)
      founder.stop()
      await t.notThrowsAsync(founder.ended)
    },
  )
}

test('a site that resumes among another sparse version gives up before it trains, in one line', async t => {
  const transport = deriveTransport(memoryNetwork().transport('self'), {
    open: (peer, protocol) => Promise.reject(protocolMismatch(peer, protocol, ['/murmuration/sparse/9.0.0'])),
  })
  const [members, events] = [['a', 'b'], [] as unknown[]]
  const telemetry = { record: (event: unknown) => events.push(event) }
  const watch = new VersionWatch({ transport, clock: systemClock, telemetry, members: () => members }, { joins: true })
  const joining = watch.follow(
    Promise.allSettled(members.map(peer => watch.transport.open(peer, SPARSE_PROTOCOL.id, signal))).then(() => {}),
  )
  await t.throwsAsync(joining, { code: 'PROTOCOL_MISMATCH' })
  t.deepEqual(events, [])
})

interface Watched {
  state: { now: number; members: string[] }
  /** Tries an exchange. @returns whether the peer gave up */
  givesUpAt(peer: string): Promise<boolean>
}

/** Peers whose names begin with `odd` have another version. */
async function watched(t: ExecutionContext, members: string[], introducer?: string): Promise<Watched> {
  const network = memoryNetwork()
  const transport = network.transport('self')
  await transport.start()
  t.teardown(() => transport.stop())
  for (const id of ['same', 'odd', 'odd-2', 'starting']) {
    const other = network.transport(id)
    await other.start()
    t.teardown(() => other.stop())
    if (id !== 'starting')
      await other.handle(id === 'same' ? AVERAGE_PROTOCOL.id : '/murmuration/average/9.0.0', async () => {})
    await transport.dial(`/memory/${id}`, signal)
  }
  const state = { now: 0, members }
  const components = { transport, clock: { now: () => state.now }, telemetry: silentTelemetry }
  const watch = new VersionWatch({ ...components, members: () => state.members }, { introducer })
  await watch.follow(Promise.resolve())
  return {
    state,
    async givesUpAt(peer) {
      await watch.transport.open(peer, AVERAGE_PROTOCOL.id, signal).catch(() => {})
      return watch.incompatible.aborted
    },
  }
}

test('a member that has exchanged stays, even alone with an odd introducer', async t => {
  const { state, givesUpAt } = await watched(t, ['odd', 'same'], 'odd')
  t.false(await givesUpAt('odd'))
  await givesUpAt('same')
  state.members = ['odd']
  t.false(await givesUpAt('odd'))
})

test('later arrivals and starting peers stop nobody', async t => {
  const { state, givesUpAt } = await watched(t, ['starting'], 'starting')
  t.false(await givesUpAt('starting'))
  state.members = ['odd', 'odd-2']
  t.deepEqual([await givesUpAt('odd'), await givesUpAt('odd-2')], [false, false])
})

test('a restarted founder gives way to a swarm, but not to one peer', async t => {
  t.false(await (await watched(t, ['odd'])).givesUpAt('odd'))
  const { givesUpAt } = await watched(t, ['odd', 'odd-2'])
  t.deepEqual([await givesUpAt('odd'), await givesUpAt('odd-2')], [false, true])
})

test('a joiner that tries only its neighbour gives up after a minute', async t => {
  const { state, givesUpAt } = await watched(t, ['odd', 'odd-2'], 'odd')
  for (let i = 0; i < 10; i++) t.false(await givesUpAt('odd'))
  state.now = 60_000
  t.true(await givesUpAt('odd'))
})

test('heartbeats of another version stop a peer if its introducer sends them, and otherwise warn it once', async t => {
  const validators: TopicValidator[] = []
  const transport = deriveTransport(memoryNetwork().transport('self'), {
    subscribe: async (_, validate) => void validators.push(validate),
  })
  const events: unknown[] = []
  const telemetry = { record: (event: unknown) => events.push(event) }
  const components = { transport, clock: { now: () => 0 }, telemetry, members: () => [] }
  const watch = new VersionWatch(components, { introducer: 'founder' })
  await watch.follow(watch.transport.subscribe(statusTopic('run'), () => 'ignore'))
  for (const peer of ['stranger', 'other']) validators[0]!(peer, Buffer.from('{"version":1}'))
  t.like(events, [{ reason: 'protocol-mismatch' }, undefined])
  t.false(watch.incompatible.aborted)
  validators[0]!('founder', Buffer.from('{"version":9}'))
  t.regex(watch.incompatible.reason.message, /heartbeat\/9, this peer heartbeat\/3/)
})

test('an inviter with another run protocol is not taken for a bootstrap node', async t => {
  const network = memoryNetwork()
  const [inviter, joiner] = [network.transport('inviter'), network.transport('joiner')]
  for (const transport of [inviter, joiner]) {
    await transport.start()
    t.teardown(() => transport.stop())
  }
  await inviter.handle('/murmuration/run/9.0.0', async () => {})
  const finding = findRun(joiner, { address: '/memory/inviter', run: '0'.repeat(32) }, signal)
  await t.throwsAsync(finding, { code: 'PROTOCOL_MISMATCH', message: /run\/9.0.0.*run\/3.0.0/ })
})

test("a peer's version cannot control the terminal", t => {
  t.deepEqual(protocolMismatch('a', '/x/1.0.0', ['/x/\u001b[2J', '/x/2.0.0']).details.spoken, ['/x/2.0.0'])
})

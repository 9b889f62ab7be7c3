import test, { type ExecutionContext } from 'ava'
import { AdmissionGate } from '../../../../src/network/admission.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../../../src/network/libp2p/transport.ts'
import { request } from '../../../../src/network/request.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { until } from '../../../support/until.ts'

const { signal } = new AbortController()
const PAYLOAD = Buffer.from(Uint32Array.from({ length: 2 ** 19 }, (_, i) => i).buffer)
const OPEN = { listen: ['/ip4/127.0.0.1/tcp/0'] }
const UNREACHABLE = { code: 'PEER_UNREACHABLE' }

/** Without a port, unless `init` opens one. */
async function member(t: ExecutionContext, dials: Transport[], init: Libp2pTransportInit = {}): Promise<Transport> {
  const peer = await libp2pTransport({
    listen: [],
    neighbours: 0,
    relay: { client: true, holePunching: false },
    ...init,
  })
  t.teardown(() => peer.stop())
  await peer.start()
  await peer.handle('/bulk/1', (channel, over) => channel.sendBulk([PAYLOAD], over))
  for (const other of dials) {
    await peer.dial(other.addresses()[0]!, signal)
    await until(async () => other.connected().includes(peer.id))
  }
  return peer
}

/** @returns the address from which the payload came */
function download(t: ExecutionContext, to: Transport, from: Transport): Promise<string> {
  return request(to.open(from.id, '/bulk/1', signal, PAYLOAD.length), async channel => {
    t.true(Buffer.concat(await Array.fromAsync(channel.receiveBulk(PAYLOAD.length, signal))).equals(PAYLOAD))
    return channel.address
  })
}

test.serial(
  'members without a port connect through one that has one, and through another when it has left',
  async t => {
    const hubs = [await member(t, [], OPEN), await member(t, [], OPEN)]
    const [a, b] = [await member(t, hubs), await member(t, hubs)]
    const address = await download(t, a, b)
    t.deepEqual([a.pathTo?.(b.id), b.pathTo?.(a.id)], ['relayed', 'relayed'])
    await hubs.find(({ id }) => address.includes(id))!.stop()
    await until(async () => !a.connected().includes(b.id) && !b.connected().includes(a.id))
    t.not(await download(t, a, b), address)
  },
)

test.serial('a way may lead through two members', async t => {
  const first = await member(t, [], OPEN)
  const [a, second] = [await member(t, [first]), await member(t, [first], OPEN)]
  const b = await member(t, [second])
  await download(t, first, b)
  await download(t, a, b)
})

test.serial('a member relays neither from nor to a stranger, nor for a peer that was removed', async t => {
  const strangers = new Set<string>()
  const hub = await member(t, [], { ...OPEN, isMember: peer => !strangers.has(peer) })
  const [a, b] = [await member(t, [hub]), await member(t, [hub])]
  strangers.add(a.id)
  await t.throwsAsync(download(t, a, b), UNREACHABLE)
  await t.throwsAsync(download(t, b, a), UNREACHABLE)
  strangers.clear()
  await download(t, a, b)
  strangers.add(a.id)
  await t.throwsAsync(download(t, a, b))
})

test.serial('a relay is no way to a peer that wants none, or denies the address of the caller', async t => {
  const hub = await member(t, [], OPEN)
  const admission = new AdmissionGate(asked => !('address' in asked) || asked.address.includes(hub.id))
  const caller = await member(t, [hub])
  for (const init of [{ relay: { client: false } }, { admission }])
    await t.throwsAsync(download(t, caller, await member(t, [hub], init)), UNREACHABLE)
})

test.serial('nonsense on the relay protocols ends its own stream, and the relay goes on', async t => {
  const hub = await member(t, [], OPEN)
  const [a, b] = [await member(t, [hub]), await member(t, [hub])]
  for (const protocol of ['relay', 'tunnel'])
    for (const text of ['', '[', 'null', '{"target":7}', '{"target":"x"}', '{"peer":"../","address":"x"}'])
      await t.throwsAsync(
        request(a.open(hub.id, `/murmuration/${protocol}/1.0.0`, signal), async channel => {
          await channel.send(new TextEncoder().encode(text), signal)
          await channel.receive(signal)
        }),
      )
  await download(t, a, b)
})

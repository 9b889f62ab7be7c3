import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { multiaddr } from '@multiformats/multiaddr'
import test, { type ExecutionContext } from 'ava'
import { AdmissionGate } from '../../../../src/network/admission.ts'
import { byDialOrder, confinedTo, endpointOf } from '../../../../src/network/libp2p/addresses.ts'
import { type BootstrapNode, createBootstrapNode } from '../../../../src/network/libp2p/bootstrap-node.ts'
import { answersStun, bindingResponse } from '../../../../src/network/libp2p/ice/stun.ts'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../../../src/network/libp2p/transport.ts'
import { sendMessage } from '../../../../src/network/messages.ts'
import { request } from '../../../../src/network/request.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { reservedPort } from '../../../support/reserved-port.ts'
import { until } from '../../../support/until.ts'

const { signal } = new AbortController()
const PAYLOAD = Buffer.from(Uint32Array.from({ length: 2 ** 19 }, (_, i) => i).buffer)
const SIGNALLING = '/murmuration/webrtc/2.0.0'
const OFFER = `v=0
m=application 9 UDP/DTLS/SCTP webrtc-datachannel
a=mid:0
a=setup:actpass
a=ice-ufrag:abcd
a=ice-pwd:${'a'.repeat(22)}
a=fingerprint:sha-256 ${Array(32).fill('AB').join(':')}
a=sctp-port:5000
`

type Pair<T> = Record<'offerer' | 'answerer', T>

async function started<T extends BootstrapNode>(t: ExecutionContext, creating: Promise<T>): Promise<T> {
  const node = await creating
  t.teardown(() => node.stop())
  await node.start()
  return node
}

/** Two peers that accept no TCP connection, connected through a relay. */
async function relayedPair(
  t: ExecutionContext,
  inits: Partial<Pair<Libp2pTransportInit>> = {},
): Promise<Pair<Transport> & { relay: BootstrapNode }> {
  const relay = await started(t, createBootstrapNode({ listen: ['/ip4/127.0.0.1/tcp/0'] }))
  const keys = [await temporaryIdentity(), await temporaryIdentity()]
  keys.sort((a, b) => (String(a.publicKey) < String(b.publicKey) ? -1 : 1))
  const hidden = { listen: [], neighbours: 0, bootstrap: relay.addresses(), relay: { client: true } }
  const offerer = await started(t, libp2pTransport({ ...hidden, privateKey: keys[0], ...inits.offerer }))
  const answerer = await started(t, libp2pTransport({ ...hidden, privateKey: keys[1], ...inits.answerer }))
  await answerer.handle('/bulk/1', (channel, over) => channel.sendBulk([PAYLOAD], over))
  await until(async () => answerer.addresses().length > 0)
  await offerer.dial(answerer.addresses()[0]!, signal)
  return { relay, offerer, answerer }
}

/** @returns the address from which the payload came */
function download(t: ExecutionContext, { offerer, answerer }: Pair<Transport>): Promise<string> {
  return request(offerer.open(answerer.id, '/bulk/1', signal, PAYLOAD.length), async channel => {
    t.true(Buffer.concat(await Array.fromAsync(channel.receiveBulk(PAYLOAD.length, signal))).equals(PAYLOAD))
    return channel.address
  })
}

function offer({ offerer, answerer }: Pair<Transport>, sdp: string): Promise<string> {
  return request(offerer.open(answerer.id, SIGNALLING, signal), async channel => {
    await sendMessage(channel, { sdp }, signal)
    return new TextDecoder().decode(await channel.receive(signal))
  })
}

test.serial('peers that met through a relay connect by ICE, and then need no relay', async t => {
  const { relay, offerer, answerer } = await relayedPair(t)
  await until(async () => offerer.pathTo?.(answerer.id) === 'direct' && answerer.pathTo?.(offerer.id) === 'direct')
  await relay.stop()
  t.regex(await download(t, { offerer, answerer }), /^\/ip4\/127\.0\.0\.1\/udp\/\d+\/webrtc\/p2p\//)
  await answerer.stop()
  await until(async () => offerer.pathTo?.(answerer.id) === undefined)
})

for (const side of ['offerer', 'answerer'] as const) {
  test.serial(`the ${side}'s admission rule judges the direct address`, async t => {
    const admission = new AdmissionGate(asked => asked.kind !== 'connection' || !asked.address.includes('/udp/'))
    const pair = await relayedPair(t, { [side]: { admission } })
    await until(async () => 'connection' in admission.refused)
    t.is(pair[side].pathTo?.(pair[side === 'offerer' ? 'answerer' : 'offerer'].id), 'relayed')
  })
}

test.serial('only a valid offer of an admitted member is answered with addresses', async t => {
  const is = { member: false, admitted: true }
  const admission = new AdmissionGate(() => is.admitted)
  const pair = await relayedPair(t, {
    offerer: { relay: { holePunching: false } },
    answerer: { admission, isMember: () => is.member },
  })
  await t.throwsAsync(offer(pair, OFFER))
  Object.assign(is, { member: true, admitted: false })
  await t.throwsAsync(offer(pair, OFFER))
  is.admitted = true
  for (const sdp of ['', 'v=0', 'm=application \0', `${OFFER}m=video 9 UDP/TLS/RTP/SAVPF 96\na=mid:1\n`]) {
    await t.throwsAsync(offer(pair, sdp))
  }
  t.regex(await offer(pair, OFFER), /a=candidate:.* 127\.0\.0\.1 /)
  t.regex(await download(t, pair), /p2p-circuit/)
})

test('STUN responses encode addresses as the test vectors of RFC 5769 do', t => {
  const asked = Buffer.from('000100002112a442b7e7a701bc34d686fa87dfae', 'hex')
  const attribute = (host: string): string => bindingResponse(asked, { host, port: 32853 }).toString('hex', 20)
  t.is(attribute('192.0.2.1'), '002000080001a147e112a643')
  t.is(attribute('2001:db8:1234:5678:11:2233:4455:6677'), '002000140002a1470113a9faa5d3f179bc25f4b5bed2b9d9')
})

test('a bootstrap node answers STUN on its port, also after datagrams that are none', async t => {
  const node = await started(t, createBootstrapNode({ listen: ['/ip4/127.0.0.1/tcp/0'] }))
  const { host, port } = endpointOf(multiaddr(node.addresses()[0]))
  await using socket = createSocket('udp4').bind(0, host)
  for (const length of [0, 3, 20, 1400]) await new Promise(sent => socket.send(Buffer.alloc(length), port, host, sent))
  t.true(await answersStun({ host, port }, signal))
})

test('a bootstrap node whose UDP port is taken starts with a warning', async t => {
  const port = await reservedPort()
  await using socket = createSocket('udp4').bind(port, '127.0.0.1')
  await once(socket, 'listening')
  const { promise, resolve: onWarning } = Promise.withResolvers<string>()
  await started(t, createBootstrapNode({ listen: [`/ip4/127.0.0.1/tcp/${port}`], onWarning }))
  t.regex(await promise, /cannot answer STUN.*EADDRINUSE/)
})

test('ICE keeps to the interface that --listen names', t => {
  t.is(confinedTo([multiaddr('/ip4/127.0.0.1/tcp/0'), multiaddr('/ip4/10.8.0.2/tcp/0')]), '10.8.0.2')
  t.is(confinedTo([multiaddr('/ip4/10.8.0.2/tcp/0'), multiaddr('/ip6/::/tcp/0')]), undefined)
})

test('a relay is dialled before addresses that a home router silences', t => {
  const order = [
    '/ip4/192.0.2.1/tcp/1',
    '/ip4/192.0.2.2/tcp/1/p2p-circuit',
    '/ip6/3fff::1/tcp/1',
    '/ip4/10.0.0.1/tcp/1',
  ]
  t.deepEqual(
    order.toReversed().toSorted((a, b) => byDialOrder(multiaddr(a), multiaddr(b))),
    order,
  )
})

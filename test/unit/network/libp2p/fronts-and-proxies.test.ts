import { once } from 'node:events'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { forwardedClient } from '../../../../src/network/libp2p/front-server.ts'
import { explainLoadFailure } from '../../../../src/network/libp2p/ice/session.ts'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { strangerLimit } from '../../../../src/network/libp2p/stranger-limit.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../../../src/network/libp2p/transport.ts'
import type { NetworkProblem } from '../../../../src/network/problems.ts'
import { request } from '../../../../src/network/request.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { fromUrl } from '../../../../src/network/url-address.ts'
import { fileWith } from '../../../support/data-files.ts'
import { mockProxy, tlsFront } from '../../../support/mock-proxy.ts'

const { signal } = new AbortController()
const PAYLOAD = Buffer.alloc(2 ** 20, 'parameters')
const LISTEN = ['/ip4/127.0.0.1/tcp/0/ws']

async function started(t: ExecutionContext, init: Libp2pTransportInit = {}): Promise<Transport> {
  const transport = await libp2pTransport({ listen: [], neighbours: 0, ...init })
  t.teardown(() => transport.stop())
  await transport.handle('/bulk/1', (channel, over) => channel.sendBulk([PAYLOAD], over))
  await transport.start()
  return transport
}

const portOf = (node: Transport): number => Number(node.addresses()[0]!.split('/')[4])

function useProxy(t: ExecutionContext, port: number, more: NodeJS.ProcessEnv = {}): void {
  const { env } = process
  t.teardown(() => void Object.assign(process, { env }))
  process.env = { HTTPS_PROXY: `127.0.0.1:${port}`, ...more }
}

async function download(t: ExecutionContext, address: string): Promise<void> {
  const client = await started(t)
  await request(client.open(await client.dial(address, signal), '/bulk/1', signal, PAYLOAD.length), async channel => {
    t.true(Buffer.concat(await Array.fromAsync(channel.receiveBulk(PAYLOAD.length, signal))).equals(PAYLOAD))
  })
}

test.serial('whoever ends the TLS can neither read the traffic nor answer as another peer', async t => {
  const front = await tlsFront(t, 'relay.test', portOf(await started(t, { listen: LISTEN })))
  useProxy(t, (await mockProxy(t)).port, { SSL_CERT_FILE: fileWith('ca.pem', front.cert) })
  const url = `https://relay.test:${front.port}`
  await download(t, url)
  const read = Buffer.concat(front.read)
  t.true(read.includes('Switching Protocols') && read.length > PAYLOAD.length)
  t.false(read.includes('parameters'))
  await t.throwsAsync(download(t, `${url}/p2p/${(await started(t)).id}`), { message: /another peer answered/ })
})

test.serial('TCP and its lanes take the proxy, except to loopback', async t => {
  const port = portOf(await started(t, { listen: LISTEN }))
  const proxy = await mockProxy(t)
  useProxy(t, proxy.port)
  await download(t, `/ip4/127.0.0.1/tcp/${port}`)
  await download(t, `/dns/peer.test/tcp/${port}`)
  t.deepEqual(proxy.tunnels, Array(2).fill(`peer.test:${port}`))
})

test.serial('a node answers health checks, and refuses the WebSockets of web pages', async t => {
  const url = `http://127.0.0.1:${portOf(await started(t, { listen: LISTEN }))}`
  t.regex(await (await fetch(url)).text(), /Murmuration node/)
  await t.throwsAsync(once(new WebSocket(url, { origin: 'https://page.test' }), 'open'), { message: /403/ })
})

test.serial("one client's silent connections do not displace another's at the same front", async t => {
  const url = `ws://127.0.0.1:${portOf(await started(t, { listen: LISTEN }))}`
  const firstClosed = Promise.withResolvers<string>()
  for (const client of ['192.0.2.1', ...Array<string>(129).fill('192.0.2.2')]) {
    const webSocket = new WebSocket(url, { headers: { 'x-forwarded-for': client } })
    await once(
      webSocket.on('close', () => firstClosed.resolve(client)),
      'open',
    )
  }
  t.is(await firstClosed.promise, '192.0.2.2')
})

test('X-Forwarded-For counts only from a front', t => {
  const client = (remoteAddress: string, isAnnounced: boolean, header = '192.0.2.9, 192.0.2.1') =>
    forwardedClient({ socket: { remoteAddress }, headers: { 'x-forwarded-for': header } }, isAnnounced)
  t.is(client('::1', false), '192.0.2.1')
  t.is(client('::ffff:10.0.0.1', true), '192.0.2.1')
  t.is(client('10.0.0.1', false) ?? client('198.51.100.1', true) ?? client('::1', true, 'fe80::1%x'), undefined)
})

test('one stranger does not use up the streams of all who come through its relay', t => {
  const admits = strangerLimit({ now: () => 0 }, () => false)
  const asks = (peer: string): boolean =>
    admits({ kind: 'stream', peer, protocol: '/a', address: '/dns/relay.test/tcp/443/tls/ws/p2p-circuit' })
  t.is(Array<string>(1000).fill('greedy').filter(asks).length, 120)
  t.true(asks('joiner'))
})

test('addresses that cannot work are refused as usage errors', async t => {
  t.is(fromUrl('HTTPS://Relay.test/'), '/dns/relay.test/tcp/443/tls/ws')
  t.is(fromUrl('ws://[::1]:81'), '/ip6/::1/tcp/81/ws')
  for (const url of ['https://me:s3cret@relay.test', 'https://relay.test/path', 'ftp://relay.test']) {
    t.notRegex(t.throws(() => fromUrl(url), { code: 'USAGE' }).message, /s3cret/)
  }
  for (const rest of ['tcp/0/tls/ws', 'udp/0']) {
    await t.throwsAsync(started(t, { listen: [`/ip4/127.0.0.1/${rest}`] }), { code: 'USAGE' })
  }
})

test.serial('two processes with one identity are both told so, and one with two connections is not', async t => {
  const warnings: string[] = []
  const relay = await started(t, { listen: LISTEN, onWarning: message => warnings.push(message) })
  const single = await started(t)
  for (const rest of ['', '/ws']) await single.dial(`/ip4/127.0.0.1/tcp/${portOf(relay)}${rest}`, signal)
  const copied = { privateKey: await temporaryIdentity(), bootstrap: relay.addresses() }
  const twins = [await started(t, copied), await started(t, copied)]
  for (const twin of twins) {
    const { message } = await new Promise<NetworkProblem>(resolve => twin.watchProblems?.(resolve))
    t.regex(message, /duplicate.*identity --rotate/)
  }
  t.deepEqual(
    warnings.map(each => each.includes(twins[0]!.id)),
    [true],
  )
})

test('an old glibc is named as the reason for staying relayed', t => {
  const error = new Error("Cannot load native addon. (Error: /lib64/libm.so.6: version `GLIBC_2.29' not found)")
  t.regex(explainLoadFailure(error).found, /needs glibc 2\.30/)
})

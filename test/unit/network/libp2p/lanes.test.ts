import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { connect as connectTls, createServer as createTlsServer, type TLSSocket } from 'node:tls'
import type { Connection } from '@libp2p/interface'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import test, { type ExecutionContext } from 'ava'
import type { ByteStream } from '../../../../src/network/byte-stream.ts'
import { FramedChannel } from '../../../../src/network/framed-channel.ts'
import { temporaryIdentity } from '../../../../src/network/libp2p/identity.ts'
import { Lanes } from '../../../../src/network/libp2p/lanes.ts'
import { createNode, type MurmurNode } from '../../../../src/network/libp2p/node.ts'
import { libp2pByteStream } from '../../../../src/network/libp2p/stream.ts'

const { signal } = new AbortController()
const ECHO = '/murmuration/echo/1.0.0'
const TLS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const

/** A certificate that anybody could make, as a peer that poses as another one would. */
const FORGED = {
  key: `-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgQp1Uxj3kouNi/Nvi
CFtdoqnKTW4hwfiXzq0hWqYd2kyhRANCAARHVequ/ZpxjFiu9ClSjUAJFcP1tQJE
p69A6g4ouTfzMYQF0LheLjREBkOSxqdI18/BEwv5hppE9KxgyLALhHd+
-----END PRIVATE KEY-----`,
  cert: `-----BEGIN CERTIFICATE-----
MIIBeDCCAR+gAwIBAgIUbBlFcpCPqx4FDGIRvvKKD0BAQ8owCgYIKoZIzj0EAwIw
ETEPMA0GA1UEAwwGZm9yZ2VkMCAXDTI2MTIxNzIyMjgwOVoYDzIxMjYxMTIzMjIy
ODA5WjARMQ8wDQYDVQQDDAZmb3JnZWQwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC
AARHVequ/ZpxjFiu9ClSjUAJFcP1tQJEp69A6g4ouTfzMYQF0LheLjREBkOSxqdI
18/BEwv5hppE9KxgyLALhHd+o1MwUTAdBgNVHQ4EFgQUp1h/sn3LyhxLFmBbf6J3
sYWFJ64wHwYDVR0jBBgwFoAUp1h/sn3LyhxLFmBbf6J3sYWFJ64wDwYDVR0TAQH/
BAUwAwEB/zAKBggqhkjOPQQDAgNHADBEAiBpeUqVjqVr0A1+qUv+0feDPiv99/vg
5aP8PAl6p32dBQIgHO7wB8nCGiiU4n2wwurzIPhzOLSF9ovFadntWZHL2Lo=
-----END CERTIFICATE-----`,
}

interface Side {
  node: MurmurNode
  lanes: Lanes
  /** Lanes that others opened here. */
  served: ByteStream[]
  /** TCP connections of lanes that were accepted here. */
  sockets: Socket[]
}

async function start(t: ExecutionContext): Promise<Side> {
  const lanes = new Lanes()
  const sockets: Socket[] = []
  const node = await createNode({
    privateKey: await temporaryIdentity(),
    listen: [multiaddr('/ip4/127.0.0.1/tcp/0')],
    announce: [],
    mdns: false,
    relayClient: false,
    relayServer: undefined,
    acceptTls: (socket, opened) => {
      sockets.push(socket)
      lanes.accept(socket, opened)
    },
  })
  t.teardown(() => node.stop())
  await node.start()
  await lanes.serve(node)
  const served: ByteStream[] = []
  lanes.handle(ECHO, async stream => {
    served.push(stream)
    const chunk = await stream.read(signal).catch(() => undefined)
    if (chunk) await stream.write([chunk], signal)
    await stream.release()
  })
  return { node, lanes, served, sockets }
}

async function pair(t: ExecutionContext) {
  const [near, far] = [await start(t), await start(t)]
  const connection = await near.node.dial(far.node.getMultiaddrs()[0]!)
  await near.node.services.ping.ping(far.node.peerId)
  const back = far.node.getConnections(near.node.peerId)[0]!
  return { near, far, connection, back, port: getPort(far.node) }
}

function getPort(node: MurmurNode): number {
  return Number(
    node
      .getMultiaddrs()[0]!
      .getComponents()
      .find(({ name }) => name === 'tcp')!.value,
  )
}

async function echo(stream: ByteStream | undefined): Promise<string | undefined> {
  if (!stream) return undefined
  await stream.write([Buffer.from('hello')], signal)
  const chunk = await stream.read(signal)
  await stream.read(signal) // the other side's end
  await stream.release()
  return chunk && Buffer.from(chunk).toString()
}

/** The same connection, as if its other end were at another port of this machine. */
function redirected(connection: Connection, port: number): Connection {
  const remoteAddr: Multiaddr = multiaddr(`/ip4/127.0.0.1/tcp/${port}`)
  return new Proxy(connection, {
    get(target, name) {
      if (name === 'remoteAddr') return remoteAddr
      const value = Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

async function listening(t: ExecutionContext, server: ReturnType<typeof createServer>): Promise<number> {
  t.teardown(() => server.close())
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

// One at a time: a handshake has some seconds of real time, and thousands of others would take them.
test.serial('either peer opens lanes, whichever dialled', async t => {
  const { near, far, connection, back } = await pair(t)
  t.is(await echo(await near.lanes.open(connection, ECHO, signal)), 'hello')
  t.is(await echo(await far.lanes.open(back, ECHO, signal)), 'hello')
  t.deepEqual([near.served.length, far.served.length], [1, 1])
})

test.serial('consecutive streams share a TCP connection, whichever peer opens them', async t => {
  const { near, far, connection, back } = await pair(t)
  for (let i = 0; i < 20; i++) t.is(await echo(await near.lanes.open(connection, ECHO, signal)), 'hello')
  t.is(far.sockets.length, 1)
  for (let i = 0; i < 20; i++) t.is(await echo(await far.lanes.open(back, ECHO, signal)), 'hello')
  t.is(far.sockets.length, 2)
})

test.serial('a finished stream cannot disturb the next one on its lane', async t => {
  const { near, connection } = await pair(t)
  const first = await near.lanes.open(connection, ECHO, signal)
  await echo(first)
  const second = await near.lanes.open(connection, ECHO, signal)
  first!.abort(new Error('late'))
  await t.throwsAsync(first!.write([Buffer.from('stray')], signal))
  t.is(await echo(second), 'hello')
})

for (const [bytes, connections] of [
  [10, 1],
  [1_000_000, 3],
] as const) {
  test.serial(`three streams that are reset after ${bytes} bytes take ${connections} connection(s)`, async t => {
    const { near, far, connection } = await pair(t)
    far.lanes.handle(ECHO, async stream => {
      await stream.readEach!(bytes, () => {}, signal)
      stream.abort(new Error('refused'))
    })
    for (let i = 0; i < 3; i++) {
      const stream = (await near.lanes.open(connection, ECHO, signal))!
      await stream.write([new Uint8Array(bytes)], signal)
      await t.throwsAsync(stream.read(signal), { code: 'CHANNEL_BROKEN' })
    }
    t.is(far.sockets.length, connections)
  })
}

test.serial('an idle lane ends with its connection', async t => {
  const { near, far, connection } = await pair(t)
  await echo(await near.lanes.open(connection, ECHO, signal))
  t.false(far.sockets[0]!.destroyed)
  await Promise.all([new Promise(resolve => far.sockets[0]!.once('close', resolve)), connection.close()])
  t.is(await near.lanes.open(connection, ECHO, signal), undefined)
})

test.serial('there is no lane for a protocol that the other peer does not handle yet; later there is', async t => {
  const { near, far, connection, back } = await pair(t)
  const later = '/murmuration/later/1.0.0'
  t.is(await near.lanes.open(connection, later, signal), undefined)
  t.is(await far.lanes.open(back, later, signal), undefined)
  for (const { lanes } of [near, far]) lanes.handle(later, stream => void stream.release())
  t.truthy(await near.lanes.open(connection, later, signal))
  t.truthy(await far.lanes.open(back, later, signal))
})

test.serial('nobody opens a lane without the key of a ticket', async t => {
  const { near, far, connection, port } = await pair(t)
  const identity = crypto.randomUUID()
  const attempts = [{}, { pskCallback: () => ({ identity, psk: Buffer.alloc(32) }) }, FORGED]
  for (const attempt of attempts) {
    const tls = connectTls({ ...TLS, ...attempt, port, rejectUnauthorized: false, ALPNProtocols: [ECHO] })
    await t.throwsAsync(once(tls, 'close'))
  }
  t.is(far.served.length, 0)
  t.is(await echo(await near.lanes.open(connection, ECHO, signal)), 'hello')
})

test.serial('a machine that answers at the address of a peer gets nothing without its key', async t => {
  const { near, connection } = await pair(t)
  const server = createTlsServer({ ...TLS, ...FORGED, ALPNProtocols: [ECHO] }, () => t.fail('the dialler trusted it'))
  server.on('tlsClientError', () => {})
  const port = await listening(t, server)
  t.is(await near.lanes.open(redirected(connection, port), ECHO, signal), undefined)
})

test.serial('the recorded bytes of a lane open no other', async t => {
  const { near, far, connection, port } = await pair(t)
  const recorded: Buffer[] = []
  const recorder = createServer(socket => {
    const onward = connect(port, '127.0.0.1')
    socket.on('data', chunk => recorded.push(chunk as Buffer))
    socket.pipe(onward).pipe(socket)
    for (const each of [socket, onward]) each.on('error', () => {})
  })
  const opened = await near.lanes.open(redirected(connection, await listening(t, recorder)), ECHO, signal)
  t.is(await echo(opened), 'hello')
  const replay = connect(port, '127.0.0.1')
  replay.on('error', () => {}).resume()
  replay.write(Buffer.concat(recorded))
  await once(replay, 'close')
  t.is(far.served.length, 1)
})

test.serial('bytes after the end reset their lane alone', async t => {
  const { near, far, connection, port } = await pair(t)
  const stream = libp2pByteStream('far', await connection.newStream('/murmuration/lane/3.0.0'))
  const ticket = JSON.parse(Buffer.from(await new FramedChannel('far', '', stream).receive(signal)).toString())
  const psk = Buffer.from(ticket.key, 'base64')
  const pskCallback = () => ({ identity: ticket.identity, psk })
  const tls: TLSSocket = connectTls({ ...TLS, pskCallback, port, ALPNProtocols: [ECHO] })
  tls.on('error', () => {}).write(Buffer.alloc(1000))
  await once(tls.resume(), 'close')
  t.true(far.served[0]!.broken.aborted)
  t.is(await echo(await near.lanes.open(connection, ECHO, signal)), 'hello')
})

for (const [what, bytes] of [
  ['nothing', ''],
  ['the beginning of a libp2p handshake', '\x13/multistream'],
  ['the beginning of a TLS handshake', '\x16\x03\x01\x02\x00\x01'],
] as const) {
  test.serial(`two hundred connections that send ${what} keep nobody out`, async t => {
    const { near, far, connection, port } = await pair(t)
    const idle: Socket[] = Array.from({ length: 200 }, () => connect(port, '127.0.0.1'))
    t.teardown(() => {
      for (const socket of idle) socket.destroy()
    })
    const tooMany = Promise.withResolvers<void>()
    let closed = 0
    for (const socket of idle) {
      socket.on('error', () => {}).resume()
      socket.once('close', () => ++closed === 50 && tooMany.resolve())
      socket.write(bytes, 'latin1')
    }
    await tooMany.promise
    const newcomer = await start(t)
    await newcomer.node.dial(far.node.getMultiaddrs()[0]!)
    t.true((await newcomer.node.services.ping.ping(far.node.peerId)) >= 0)
    t.is(await echo(await near.lanes.open(connection, ECHO, signal)), 'hello')
  })
}

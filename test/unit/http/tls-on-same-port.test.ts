import { once } from 'node:events'
import { get, type IncomingMessage, request } from 'node:http'
import { get as getSecurely } from 'node:https'
import { connect } from 'node:net'
import test from 'ava'
import { Hono } from 'hono'
import { systemClock } from '../../../src/core/time/clock.ts'
import { HttpServer, type Routes } from '../../../src/http/http-server.ts'
import { selfSigned } from '../../../src/web/server/certificate.ts'

test('one port answers HTTP and HTTPS, whatever else connects to it', async t => {
  const routes: Routes = new Hono()
  routes.get('/', c => c.text('here'))
  const certificate = selfSigned({ hosts: ['localhost'], from: Date.now() - 1000, until: Date.now() + 1e8 })
  const server = new HttpServer(routes, { port: 0, certificate })
  t.teardown(() => server.stop())
  const { port } = await server.start()
  for (const bytes of [[22, 3, 1, 0, 5, 1, 2, 3, 4, 5], [0], []]) {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    socket.end(Uint8Array.from(bytes)).resume()
    await once(socket, 'close')
  }
  const host = { host: '127.0.0.1', port, servername: 'localhost' }
  const plain = get(host)
  const secure = getSecurely({ ...host, ca: certificate.cert })
  for (const sent of [plain, secure]) {
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    t.is(Buffer.concat(await response.toArray()).toString(), 'here')
  }
})

test('a connection that has not said anything yet does not hold the server', async t => {
  const certificate = selfSigned({ hosts: ['localhost'], from: Date.now() - 1000, until: Date.now() + 1e8 })
  const server = new HttpServer(new Hono(), { port: 0, certificate })
  const { port } = await server.start()
  const silent = connect(port, '127.0.0.1').on('error', () => {})
  await once(silent, 'connect')
  const stopped = server.stop()
  // It would have ten seconds. A busy machine may take those for a single turn.
  for (let turn = 0; turn < 1000 && !silent.destroyed; turn++) await systemClock.sleep(1)
  t.true(silent.destroyed)
  await stopped
})

test('who asks for another protocol is handed on, and cut when the server stops', async t => {
  const server = new HttpServer(new Hono(), { port: 0 })
  t.teardown(() => server.stop())
  const { port } = await server.start()
  server.onUpgrade((_, socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n')
    socket.pipe(socket)
  })
  const sent = request({ host: '127.0.0.1', port, headers: { connection: 'upgrade', upgrade: 'echo' } }).end()
  const [, socket] = await once(sent, 'upgrade')
  socket.write('hello')
  t.is(String((await once(socket, 'data'))[0]), 'hello')
  socket.on('error', () => {})
  await Promise.all([once(socket, 'close'), server.stop()])
})

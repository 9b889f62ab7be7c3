import { once } from 'node:events'
import { createServer } from 'node:http'
import test from 'ava'

test('a server in a test that asks for all addresses listens on loopback', async t => {
  const server = createServer().listen(0, '0.0.0.0')
  t.teardown(() => server.close())
  await once(server, 'listening')
  t.like(server.address(), { address: '127.0.0.1' })
})

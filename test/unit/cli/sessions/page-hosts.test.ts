import { isIPv4 } from 'node:net'
import test from 'ava'
import { pageHosts } from '../../../../src/cli/sessions/open-page.ts'

test('a page is found at this machine’s addresses, or at those that are announced', async t => {
  t.deepEqual(await pageHosts('127.0.0.1', ['/dns4/example.org/tcp/4001']), { near: 'localhost', far: [] })
  t.deepEqual(await pageHosts('192.0.2.1', []), { far: ['192.0.2.1'] })
  const announced = ['/dns4/example.org/tcp/4001', '/ip4/192.0.2.1/tcp/4001', '/ip4/192.0.2.1/udp/4001']
  t.deepEqual(await pageHosts('0.0.0.0', announced), { near: 'localhost', far: ['example.org', '192.0.2.1'] })
  const { near, far } = await pageHosts('0.0.0.0', [])
  t.is(near, 'localhost')
  t.true(far.every(address => isIPv4(address) && !address.startsWith('127.')))
})

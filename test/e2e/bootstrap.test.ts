import { existsSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { libp2pTransport } from '../../src/network/libp2p/transport.ts'
import { receiveChunks, type Transport } from '../../src/network/transport.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { until } from '../support/until.ts'

const { signal } = new AbortController()
const MIB = 2 ** 20

test('murmur bootstrap takes its address, key and relay limit from variables', async t => {
  const key = join((await runFolder(t)).folder, 'own.key')
  const env = { MURMUR_LISTEN: '/ip4/127.0.0.1/tcp/0', MURMUR_IDENTITY: key, MURMUR_RELAY_MIB: '1' }
  const bootstrap = (await spawnMurmur(t, ['bootstrap'], { env }).object(() => true)).addresses as string[]
  t.true(existsSync(key))
  const hidden = async (): Promise<Transport> => {
    const transport = await libp2pTransport({ listen: [], bootstrap, relay: { client: true, holePunching: false } })
    t.teardown(() => transport.stop())
    await transport.start()
    return transport
  }
  const [sender, receiver] = await Promise.all([hidden(), hidden()])
  await sender.handle('/bulk/1', (channel, over) => channel.sendBulk([new Uint8Array(2 * MIB)], over))
  await until(async () => sender.addresses().length > 0)
  const channel = await receiver.open(await receiver.dial(sender.addresses()[0]!, signal), '/bulk/1', signal)
  await t.throwsAsync(receiveChunks(channel, 2 * MIB, () => {}, signal))

  const refused = await spawnMurmur(t, ['bootstrap'], { env: { ...env, MURMUR_RESERVATIONS: 'many' } }).ended
  t.is(refused.code, 2)
  t.regex(refused.err, /--reservations/)
})

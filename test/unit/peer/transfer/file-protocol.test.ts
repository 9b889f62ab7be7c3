import test from 'ava'
import { LARGEST_TOKENIZER } from '../../../../src/compute/data/tokenizers/tokenizer-json.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { fetchFile, serveFile } from '../../../../src/peer/transfer/file-protocol.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const PROTOCOL = '/murmuration/tokenizer/1.0.0'
const signal = new AbortController().signal

async function pair() {
  const network = memoryNetwork()
  const [server, joiner] = [network.transport('server'), network.transport('joiner')]
  await server.start()
  await joiner.start()
  await joiner.learn('server', ['/memory/server'])
  return { server, components: { transport: joiner, clock: virtualClock() } }
}

test('a file of many chunks arrives as it is', async t => {
  const { server, components } = await pair()
  const content = Uint8Array.from({ length: 300_001 }, (_, i) => (i * 31) % 251)
  await serveFile({ transport: server, clock: virtualClock() }, 'tokenizer', content)
  t.deepEqual(await fetchFile(components, 'server', 'tokenizer', signal), content)
})

test('a peer that asks for a file and reads nothing is given up', async t => {
  const { server, components } = await pair()
  const clock = virtualClock()
  await serveFile({ transport: server, clock }, 'tokenizer', new Uint8Array(2 ** 20))
  const channel = await components.transport.open('server', PROTOCOL, signal)
  await channel.receive(signal) // its size
  await clock.advance(60_000)
  await t.throwsAsync(
    async () => {
      for await (const _ of channel.receiveBulk(2 ** 20, signal));
    },
    { code: 'CHANNEL_BROKEN' },
  )
})

for (const [what, header] of Object.entries({
  garbage: 'garbage',
  'no size': '{}',
  'more than a tokenizer can be': `{"bytes":${LARGEST_TOKENIZER + 1}}`,
  'nothing at all': '{"bytes":0}',
})) {
  test(`${what} is refused`, async t => {
    const { server, components } = await pair()
    await server.handle(PROTOCOL, channel => channel.send(new TextEncoder().encode(header), signal))
    await t.throwsAsync(fetchFile(components, 'server', 'tokenizer', signal), { code: 'MESSAGE_INVALID' })
  })
}

test('a peer without a tokenizer, a silent one, and one that breaks off', async t => {
  const { server, components } = await pair()
  await t.throwsAsync(fetchFile(components, 'server', 'tokenizer', signal), { code: 'PROTOCOL_MISMATCH' })
  let answer = (): Promise<void> => new Promise(() => {})
  await server.handle(PROTOCOL, async channel => {
    await channel.send(new TextEncoder().encode('{"bytes":1000}'), signal)
    await answer()
  })
  const silent = t.throwsAsync(fetchFile(components, 'server', 'tokenizer', signal), { code: 'TIMED_OUT' })
  await components.clock.advance(60_000)
  await silent
  answer = async () => {}
  await t.throwsAsync(fetchFile(components, 'server', 'tokenizer', signal), { code: 'CHANNEL_BROKEN' })
})

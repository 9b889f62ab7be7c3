import test from 'ava'
import { random } from '../../../../../src/core/math/random.ts'
import type { LinksInit } from '../../../../../src/network/simulation/links.ts'
import type { Transport } from '../../../../../src/network/transport.ts'
import { askForResources } from '../../../../../src/peer/training/resources/resources-protocol.ts'
import { ResourceServer } from '../../../../../src/peer/training/resources/serve-resources.ts'
import { disturbedNetwork } from '../../../../support/disturbed-network.ts'

const PROTOCOL = '/murmuration/resources/1.0.0'
/** Bytes a millisecond. */
const MEGABIT = 125
const { signal } = new AbortController()
const own = { memory: 8e9, tokensPerSecond: 1000 }

async function world(init: LinksInit, names: readonly string[]) {
  const { time, links, network } = disturbedNetwork(init)
  const peers: Transport[] = []
  for (const name of names) {
    const transport = network.transport(name)
    await transport.start()
    peers.push(transport)
  }
  await time.run(time.sleep(5000)) // until they know each other
  const [asker] = peers
  const ask = (peer: string) => time.run(askForResources({ transport: asker!, clock: time }, peer, signal))
  const sent = () => names.reduce((sum, name) => sum + network.traffic(name).streams.sent, 0)
  const serve = async (transports = peers.slice(1)) => {
    for (const transport of transports) {
      await new ResourceServer({ transport, clock: time, random: random('measure'), own: () => own }).start()
    }
  }
  return { time, links, peers, serve, ask, sent }
}

const fast = { bandwidth: 100, latency: 25 }
const slow = { bandwidth: 2, latency: 50 }

for (const [first, later] of [
  [fast, slow],
  [slow, fast],
] as const) {
  test(`peers measure a link of ${first.bandwidth} Mb/s once a minute whoever asks, and see it change to ${later.bandwidth}`, async t => {
    const { time, links, serve, ask, sent } = await world({ kind: 'uniform', latency: 0 }, ['asker', 'a', 'b'])
    await serve()
    const measure = async ({ bandwidth, latency }: typeof fast) => {
      links.slow('b', { latency, limit: MEGABIT * bandwidth }, Infinity)
      const { link, ...rest } = await ask('a')
      t.deepEqual(rest, own)
      t.true(Math.abs(link!.roundTrip - 2 * latency) < 1, `${link!.roundTrip} ms`)
      t.true(Math.abs(link!.bandwidth! / bandwidth - 1) < 0.1, `${link!.bandwidth} Mb/s`)
      return link
    }
    const link = await measure(first)
    const before = sent()
    for (let i = 0; i < 20; i++) t.deepEqual((await ask('a')).link, link)
    t.true(sent() - before < 20_000, `${sent() - before} bytes`)
    await time.run(time.sleep(60_000))
    await measure(later)
  })
}

test('a link that is too slow to be measured in time does not count as fast', async t => {
  const { serve, ask } = await world({ kind: 'uniform', latency: 50, up: 1, down: 1 }, ['asker', 'a', 'b'])
  await serve()
  const { bandwidth } = (await ask('a')).link!
  t.true(bandwidth! > 0 && bandwidth! <= 1, `${bandwidth} Mb/s`)
})

test('a peer without another one has no link, and lies beyond all bounds are refused', async t => {
  const { peers, serve, ask } = await world({ kind: 'uniform', latency: 1, up: 100, down: 100 }, ['asker', 'a', 'b'])
  const [, a, b] = peers
  await serve([a!])
  t.is((await ask('a')).link, null, 'b does not answer')
  let answer = {}
  await b!.handle(PROTOCOL, async (channel, inner) => {
    await channel.receive(inner)
    await channel.send(new TextEncoder().encode(JSON.stringify({ type: 'resources', link: null, ...answer })), inner)
  })
  for (answer of [{ ...own, memory: 1e30 }, { ...own, tokensPerSecond: -1 }, { memory: 1 }]) {
    await t.throwsAsync(ask('b'), { code: 'MESSAGE_INVALID' })
  }
  answer = own
  t.deepEqual(await ask('b'), { ...own, link: null })
})

import test from 'ava'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

test('a site whose streams stall at the end, while its heartbeats arrive, still shares the final mean', async t => {
  const ports: VirtualSite['ports'] = time => ({
    transport: inner =>
      deriveTransport(inner, {
        handle: (protocol, handler) =>
          inner.handle(protocol, async (channel, signal) => {
            if (time.now() > 19_000 && time.now() < 28_000) await time.sleep(28_000 - time.now())
            await handler(channel, signal)
          }),
      }),
  })
  const run = await trainSites({ a: {}, b: { ports } }, { steps: 100 })
  t.like(run.result('a'), { finalMean: true, model: run.result('b').model })
  t.true(run.result('a').at < 35, 'the mean follows the stall, and not the rest after the failed probes')
})

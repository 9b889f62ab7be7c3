import test from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { channelBroken } from '../../../../src/network/byte-stream.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import type { Channel } from '../../../../src/network/transport.ts'
import { fetchProgress } from '../../../../src/peer/transfer/fetch-progress.ts'
import { fetchState } from '../../../../src/peer/transfer/fetch-state.ts'
import { serveState } from '../../../../src/peer/transfer/serve-state.ts'
import { deriveChannel } from '../../../support/derive-channel.ts'
import { LocalHost } from '../../../support/local-host.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const layout = layoutParameters(
  [0, 1].map(i => ({ name: `t${i}`, shape: [500_000], part: `blocks-${i}` })),
  2,
)
const BYTES = 4 * layout.length
const { signal } = new AbortController()

interface Link {
  bytesPerMs: number
  /** Bytes after which a stream breaks, and how many streams do. */
  cut?: { after: number; times: number }
  /** Milliseconds after a cut for which the source is unreachable. */
  outageMs?: number
  /** Milliseconds after a cut until the joiner notices. */
  lateMs?: number
}

/** Fetches over a modelled link from a source whose parameters change at every cut. */
async function fetchOver({ bytesPerMs, cut, outageMs = 0, lateMs = 0 }: Link) {
  const [network, clock] = [memoryNetwork(), virtualClock()]
  const [source, joiner] = [network.transport('source'), network.transport('joiner')]
  await Promise.all([source.start(), joiner.start()])
  await joiner.learn('source', ['/memory/source'])
  const host = new LocalHost(
    Float32Array.from({ length: layout.length }, (_, i) => Math.sin(i)),
    random('source'),
  )
  const shared = { layout, clock, run: 'run' }
  const serving = { transport: source, parameters: host, reputation: new Reputation(clock) }
  await serveState({ ...shared, ...serving, progress: () => ({ tokens: 0 }), ready: () => true })
  let [carried, cuts, downUntil] = [0, 0, 0]
  const overLink = (channel: Channel): Channel => {
    let left = cut && cuts < cut.times ? cut.after : Infinity
    return deriveChannel(channel, {
      async *receiveBulk(length, inner) {
        for await (const chunk of channel.receiveBulk(Math.min(length, left), inner)) {
          await clock.sleep(chunk.length / bytesPerMs)
          carried += chunk.length
          left -= chunk.length
          yield chunk
        }
        if (left > 0) return
        host.values.fill(++cuts)
        downUntil = clock.now() + outageMs
        const error = channelBroken('source', 'was cut')
        channel.abort(error)
        await clock.sleep(lateMs)
        throw error
      },
    })
  }
  const transport = deriveTransport(joiner, {
    async open(...args) {
      if (clock.now() < downUntil) throw new MurmurError({ code: 'PEER_UNREACHABLE', message: 'The relay is down' })
      return overLink(await joiner.open(...args))
    },
  })
  const [into, reports] = [sharedFloats(layout.length), [] as string[]]
  const onProgress = fetchProgress(clock, text => reports.push(text))
  const fetching = fetchState({ ...shared, transport, candidates: () => ['source'], onProgress }, into, signal)
  const [{ failures, ms }] = await Promise.all([
    fetching.then(state => ({ ...state, ms: clock.now() })),
    clock.advance(1_000_000),
  ])
  return { into, isExact: into.every((value, i) => value === host.initial[i]), failures, carried, reports, ms }
}

test('a joiner fetches at 256 kb/s without a failure, and reports bytes, rate and time left', async t => {
  const { isExact, failures, reports } = await fetchOver({ bytesPerMs: 32 })
  t.deepEqual(failures, [])
  t.true(isExact)
  t.is(reports[0], '131 kB of 4 MB, 32 kB/s, 2m 1s left')
})

test('streams that break within a shard, even within a value, resume from the same snapshot without a penalty', async t => {
  const { isExact, failures, carried, ms } = await fetchOver({ bytesPerMs: 250, cut: { after: 700_001, times: 4 } })
  t.is(failures.length, 4)
  t.true(isExact)
  t.is(carried, BYTES + 4)
  t.true(ms < BYTES / 250 + 10_000, `${ms} virtual ms`)
})

test('a transfer resumes after its source was unreachable for 20 s', async t => {
  const { isExact, carried } = await fetchOver({ bytesPerMs: 250, cut: { after: 700_000, times: 1 }, outageMs: 20_000 })
  t.true(isExact)
  t.is(carried, BYTES)
})

test('once the source has released its snapshot, the shard starts over', async t => {
  const { into, carried } = await fetchOver({ bytesPerMs: 250, cut: { after: 700_000, times: 1 }, lateMs: 70_000 })
  t.true(into.every(value => value === 1))
  t.is(carried, BYTES + 700_000)
})

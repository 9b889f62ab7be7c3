import test, { type ExecutionContext } from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { IncomingExchanges, type PartnersTurn } from '../../../../src/exchange/exactly-once/incoming-exchanges.ts'
import type { Channel } from '../../../../src/network/transport.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const TIMEOUT = 10_000

/** Lets a partner offer an exchange, by default one that has delivered once. A frozen one does not answer when it is asked whether it is there. */
function offered({ isFrozen = false, isProven = true } = {}) {
  let partners: readonly string[] = ['a', 'b']
  const clock = virtualClock()
  const reputation = new Reputation(clock)
  const events: TelemetryEvent[] = []
  const components = {
    ...{ clock, run: 'run', reputation, telemetry: { record: (event: TelemetryEvent) => void events.push(event) } },
    processorTime: () => ({ thread: 0, process: 0 }),
    partners: () => partners,
    recheck: (asked: readonly string[]) => {
      if (isFrozen) partners = partners.filter(peer => !asked.includes(peer))
    },
  }
  const incoming = new IncomingExchanges(components, { timeout: TIMEOUT, stepMs: () => 0, onBytes() {} })
  const offer = { type: 'offer', version: 1, run: 'run', id: 'a', shard: 'all', length: 1, codec: 'float32' } as const
  const cut = Promise.withResolvers<void>()
  const traffic = { bytesSent: 0, bytesReceived: 0 }
  const channel = Object.assign(traffic, {
    ...{ peer: 'a', address: '' },
    ...{ send: async () => {}, abort: cut.resolve, close: async () => {} },
  }) as unknown as Channel
  if (isProven) reputation.delivered('a')
  const answer = (exchange: (part: PartnersTurn, signal: AbortSignal) => Promise<void>) =>
    incoming.onStream(channel, new AbortController().signal, (inner, signal) =>
      incoming.answerOffer(inner, offer, {}, signal, (_, __, part) => exchange(part, signal)),
    )
  return { clock, reputation, events, traffic, cut: cut.promise, answer }
}

test('an exchange that is decided as its time ends keeps its turn until it is applied', async t => {
  const { clock, cut, answer } = offered()
  let isApplied = false
  const answered = answer(async part => {
    part.begins()
    await cut
    part.ends()
    await clock.sleep(5000)
    isApplied = true
  })
  const turn = answered.then(() => t.true(isApplied))
  await clock.advance(20_000)
  await turn
})

/** Ends an exchange after so many milliseconds, as a partner does that resets its stream. */
async function withdraw(t: ExecutionContext, ms: number) {
  const { clock, reputation, events, answer } = offered()
  const answered = answer(async part => {
    part.begins()
    await clock.sleep(ms)
    throw new Error('reset')
  })
  await clock.advance(ms)
  await answered
  t.is(reputation.isProven('a'), ms < 1000)
  return events
}

test('an offer may be withdrawn at once, but not after it has held the turn', async t => {
  t.deepEqual(await withdraw(t, 100), [])
  t.like(await withdraw(t, 5000), [{ type: 'exchange', outcome: 'timed-out' }])
})

test("this peer's own slow step says nothing against its partner", async t => {
  const { clock, reputation, answer } = offered()
  const answered = answer(async (part, signal) => {
    await clock.sleep(TIMEOUT - 1000)
    part.begins()
    await clock.sleep(TIMEOUT, signal)
  })
  await clock.advance(2 * TIMEOUT)
  await answered
  t.true(reputation.isProven('a'))
})

test('a frozen partner does not keep its turn; one that is slow does', async t => {
  for (const isFrozen of [true, false]) {
    const { clock, cut, events, answer } = offered({ isFrozen })
    const begun = clock.now()
    const answered = answer(async part => {
      part.begins()
      await Promise.race([cut, clock.sleep(TIMEOUT / 2)])
      if (clock.now() - begun < TIMEOUT / 2) throw new Error('reset')
    })
    await clock.advance(TIMEOUT / 2)
    await answered
    t.like(events, [{ type: 'exchange', outcome: isFrozen ? 'timed-out' : 'ok' }])
  }
})

test('a new partner over a slow link has the time that its values take, if they keep coming', async t => {
  for (const pace of [100, 10]) {
    const { clock, cut, events, traffic, answer } = offered({ isProven: false })
    let isCut = false
    void cut.then(() => {
      isCut = true
    })
    const answered = answer(async part => {
      part.begins()
      for (let ms = 0; ms < TIMEOUT / 2; ms += 100) {
        await clock.sleep(100)
        traffic.bytesReceived += 100 * pace
        if (isCut) throw new Error('reset')
      }
    })
    await clock.advance(TIMEOUT / 2)
    await answered
    t.like(events, [{ type: 'exchange', outcome: pace === 100 ? 'ok' : 'timed-out' }])
  }
})

test('nobody is to blame for what fails while this process stands still', async t => {
  const { clock, reputation, events, answer } = offered()
  const answered = answer(async part => {
    part.begins()
    await clock.sleep(1)
    clock.standStill(TIMEOUT / 2)
    throw new Error('reset')
  })
  await clock.advance(1)
  await answered
  t.like(events, [{ type: 'exchange', outcome: 'cancelled' }])
  t.true(reputation.isProven('a'))
})

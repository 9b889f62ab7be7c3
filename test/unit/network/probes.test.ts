import test from 'ava'
import { Reputation } from '../../../src/core/mesh/reputation.ts'
import { Probes } from '../../../src/network/probes.ts'
import type { Transport } from '../../../src/network/transport.ts'
import { virtualClock } from '../../support/virtual-clock.ts'

test('a peer that does not answer is not there, unless this process stood still meanwhile', async t => {
  for (const frozen of [0, 60_000]) {
    const clock = virtualClock()
    const reputation = new Reputation(clock)
    const transport = { open: () => new Promise(() => {}) } as unknown as Transport
    const answers = new Probes({ transport, clock, reputation }, '/probe').ask('a', new AbortController().signal)
    await clock.advance(1)
    clock.standStill(frozen)
    await clock.advance(3000)
    t.is(await answers, frozen > 0)
    t.is(reputation.isResting('a'), frozen === 0)
  }
})

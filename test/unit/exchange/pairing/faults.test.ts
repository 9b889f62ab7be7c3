import test from 'ava'
import { pairwiseGossip } from '../../../../src/exchange/algorithms/pairwise-gossip.ts'
import type { ExchangeOutcome } from '../../../../src/exchange/averager.ts'
import { averagingSwarm, conserved, relativeDrift } from '../../../support/averaging-pair.ts'
import { type Crossing, faultyTransport } from '../../../support/faulty-transport.ts'
import type { LocalHost } from '../../../support/local-host.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

/** Operations of either side on an exchange's stream. */
const OPERATIONS = ['offer', 'ready', 'received values', 'sent values', 'commit', 'committed']

const boundaries = OPERATIONS.flatMap((name, operation) =>
  (['before', 'after'] as const).map(when => ({ name, operation, when })),
)

/** A pair of peers in training; `fault` stands at every message boundary of one of them. */
async function pair(side: 'initiator' | 'responder', codec: 'float32' | 'int8', fault: Fault) {
  const clock = virtualClock()
  const swarm = await averagingSwarm({
    peers: 2,
    groups: [400],
    clock,
    factory: pairwiseGossip({ aggregation: 'mean', codec, every: 1e9, timeout: 6 }),
    wrap: (transport, peer) =>
      (peer === 0) === (side === 'initiator') ? faultyTransport(transport, crossing => fault(crossing)) : transport,
  })
  const hosts = swarm.peers.map(peer => peer.host)
  const end = new AbortController()
  const training = swarm.peers.map(({ host, averager }) => host.train(end.signal, step => averager.onStep(step)))
  return {
    ...swarm,
    clock,
    hosts,
    initiator: swarm.peers[0]!,
    responder: swarm.peers[1]!,
    /** One exchange and its aftermath; time passes while it lasts. */
    async exchange() {
      let outcome: ExchangeOutcome | undefined
      swarm.peers[0]!.averager.exchange('shard-0').then(result => {
        outcome = result
      })
      while (!outcome) await clock.advance(100)
      let stopped = false
      Promise.all(swarm.peers.map(({ averager }) => averager.stop(new AbortController().signal))).then(() => {
        stopped = true
      })
      while (!stopped) await clock.advance(100)
      end.abort()
      await Promise.all(training)
      await swarm.stop()
      return outcome
    },
  }
}

type Fault = (crossing: Crossing) => boolean | Promise<boolean>

for (const codec of ['float32', 'int8'] as const) {
  for (const side of ['initiator', 'responder'] as const) {
    test(`${codec}: a stream that breaks anywhere at the ${side} leaks nothing`, async t => {
      await Promise.all(
        boundaries.map(async ({ name, operation, when }) => {
          const where = `${when} ${name}`
          const swarm = await pair(
            side,
            codec,
            crossing => crossing.stream === 0 && crossing.operation === operation && crossing.when === when,
          )
          const before = conserved(swarm.hosts)
          const outcome = await swarm.exchange()
          t.true(relativeDrift(before, conserved(swarm.hosts), swarm.hosts) < 1e-6, where)
          // Once both have the other's values, a broken stream costs a retry and not the exchange.
          if (operation >= 4) t.is(outcome, 'ok', where)
          else t.true(outcome === 'broken' || outcome === 'timed-out', `${where}: ${outcome}`)
          t.is(changed(swarm.initiator.host), outcome === 'ok', where)
          t.is(changed(swarm.responder.host), outcome === 'ok', where)
        }),
      )
    })
  }
}

test('a peer that dies for good: the one left never applied what the other did not', async t => {
  const leaks: string[] = []
  for (const side of ['initiator', 'responder'] as const) {
    await Promise.all(
      boundaries.map(async ({ name, operation, when }) => {
        let kill = () => {}
        const swarm = await pair(side, 'float32', crossing => {
          if (crossing.operation !== operation || crossing.when !== when || crossing.stream !== 0) return false
          kill()
          return true
        })
        kill = () => swarm.network.kill(swarm[side].id)
        await swarm.exchange()
        const [initiator, responder] = [changed(swarm.initiator.host), changed(swarm.responder.host)]
        t.false(initiator && !responder, `${side} died ${when} ${name}`)
        if (responder && !initiator) leaks.push(`${side} ${when} ${name}`)
      }),
    )
  }
  // The documented window: between the responder's decision and the initiator's following it.
  t.deepEqual(leaks.sort(), [
    'initiator after commit',
    'initiator after committed',
    'initiator before committed',
    'responder before committed',
  ])
})

test('a peer that freezes as it commits, and is given up, still tells what it applied', async t => {
  let freeze = async () => {}
  const swarm = await pair('responder', 'float32', async ({ stream, operation, when }) => {
    if (stream === 0 && operation === OPERATIONS.indexOf('committed') && when === 'before') await freeze()
    return false
  })
  freeze = async () => {
    swarm.forget(swarm.responder.id)
    await swarm.clock.sleep(4000)
  }
  t.is(await swarm.exchange(), 'ok')
  t.deepEqual([changed(swarm.initiator.host), changed(swarm.responder.host)], [true, true])
})

test('repeated commits of peers in training apply once, under int8, and the sum stays (acceptance check 1)', async t => {
  let lost = 0
  const swarm = await pair('responder', 'int8', ({ kind, stream, operation, when }) => {
    // The answers to the first three commits are lost: the first stream's, then those of two retries.
    const answer = kind === 'send' && when === 'before' && operation === (stream === 0 ? 5 : 1)
    return answer && lost++ < 3
  })
  const before = conserved(swarm.hosts)
  t.is(await swarm.exchange(), 'ok')
  t.is(lost, 4)
  t.is(swarm.responder.averager.counters.served, 1)
  t.true(relativeDrift(before, conserved(swarm.hosts), swarm.hosts) < 1e-6)
})

/** Whether anything but its own steps changed a host. Averaging moves these by about 1. */
function changed(host: LocalHost): boolean {
  return host.values.some((value, i) => Math.abs(value - host.own[i]! - host.initial[i]!) > 1e-2)
}

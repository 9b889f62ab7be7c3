import test from 'ava'
import { random, uuid } from '../../src/core/math/random.ts'
import { Reputation } from '../../src/core/mesh/reputation.ts'
import type { Shard } from '../../src/core/model/layout.ts'
import type { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { AVERAGE_PROTOCOL, receiveMessage, sendMessage } from '../../src/exchange/pairing/protocol.ts'
import { ROUND_PROTOCOL } from '../../src/exchange/rounds/round-message.ts'
import { PROBE_PROTOCOL } from '../../src/network/membership/membership.ts'
import { Probes } from '../../src/network/probes.ts'
import type { ChannelHandler, Transport } from '../../src/network/transport.ts'
import { runId } from '../../src/run/specification/run-id.ts'
import { keepClaiming } from '../support/liar.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'
import { trainVirtualSwarm } from '../support/virtual-swarm.ts'

const text = tinyTextFile(processFolder())
const HONEST = ['a', 'b', 'c', 'd']

/** Never answers, whatever it is asked. */
const silence: ChannelHandler = (_, over) => new Promise(done => over.addEventListener('abort', () => done()))

interface Liar {
  transport: Transport
  time: VirtualTime
  run: string
  shard: Shard
}

interface Liars {
  number: number
  /** That the honest peers make. @default 400 */
  steps?: number
  /** Virtual seconds for which they answer whether they are there. @default 0 */
  there?: number
  /** Whether they answer that they take part in rounds. */
  present?: boolean
  /** What else each of them does to an honest peer, again and again. */
  attack?(liar: Liar, victim: string, signal: AbortSignal): Promise<void>
}

/** Trains four honest peers among others that say that they train and take part in nothing. */
async function train(averaging: object, { number, steps = 400, there = 0, present, attack }: Liars) {
  const specification = tinySpecification(text, {
    steps,
    data: { paths: [text], partitions: 4 },
    averaging,
    heartbeat: { interval: 2, timeout: 10 },
  })
  const run = runId(specification)
  const swarm = await trainVirtualSwarm({
    specification,
    peers: Object.fromEntries(HONEST.map(id => [id, {}])),
    links: { kind: 'wan', latency: [10, 50] },
    seed: 'a',
    async disturb({ network, time, layout }, signal) {
      const shards = layout.shards.map(({ name }) => name)
      for (let i = 0; i < number; i++) {
        const transport = network.transport(`liar-${i}`)
        await transport.start()
        for (const protocol of [AVERAGE_PROTOCOL.id, ROUND_PROTOCOL.id]) await transport.handle(protocol, silence)
        await transport.handle(PROBE_PROTOCOL.id, async (channel, over) => {
          if (time.now() > 1000 * there) await silence(channel, over)
          await channel.send(await channel.receive(over), over)
        })
        if (present) {
          const probes = new Probes(
            { transport, clock: time, reputation: new Reputation(time) },
            `${ROUND_PROTOCOL.id}/present`,
          )
          await probes.start()
        }
        const { interval: heartbeat } = specification.heartbeat
        void keepClaiming({ transport, clock: time }, { run, heartbeat }, { shards }, signal)
        for (const victim of HONEST) {
          void (async () => {
            while (attack && !signal.aborted) {
              await attack({ transport, time, run, shard: layout.shards[0]! }, victim, signal).catch(() => {})
              await time.sleep(50, signal).catch(() => {})
            }
          })()
        }
      }
    },
  })
  const exchanges = HONEST.flatMap(id => swarm.all(id, 'exchange'))
  const ok = exchanges.filter(({ role, outcome }) => role === 'initiator' && outcome === 'ok')
  const times = HONEST.flatMap(id => swarm.all(id, 'step').map(({ time }) => time)).sort((a, b) => a - b)
  /** Seconds for which nobody made a step. */
  const pauses = times.slice(1).map((time, i) => (time - times[i]!) / 1000)
  /** Exchanges that succeeded after the first seconds. */
  const okAfter = (seconds: number) => ok.filter(({ time }) => time > times[0]! + 1000 * seconds).length
  return { okAfter, seconds: (times.at(-1)! - times[0]!) / 1000, pauses: pauses.filter(pause => pause > 2) }
}

const ids = random('liars')

/** Begins an exchange and does not finish it. */
const hold: Liars['attack'] = async ({ transport, run, shard }, victim, signal) => {
  const channel = await transport.open(victim, AVERAGE_PROTOCOL.id, signal)
  await sendMessage(channel, offerOf(run, shard), signal)
  for (;;) await receiveMessage(channel, ['waiting', 'ready'], signal)
}

/** Begins an exchange and ends it at once. */
const withdraw: Liars['attack'] = async ({ transport, run, shard }, victim, signal) => {
  const channel = await transport.open(victim, AVERAGE_PROTOCOL.id, signal)
  await sendMessage(channel, offerOf(run, shard), signal)
  while ((await receiveMessage(channel, ['waiting', 'ready'], signal)).type === 'waiting');
  channel.abort(new Error('Withdrawn'))
}

const offerOf = (run: string, { name, length }: Shard) =>
  ({ type: 'offer', version: 1, run, id: uuid(ids), shard: name, length, codec: 'int8' }) as const

const gossip = { every: 10 }
const undisturbed = train(gossip, { number: 0 })

/**
 * Trials of peers that have proven nothing may take 5% of the time: of four seeds, 92 to 97% of the exchanges are left.
 * Before anybody has proven anything, identities that begin exchanges get their turns like all others: they cost the `first` seconds.
 */
const attacks: Record<string, Liars & { left: number; first?: number }> = {
  'forty peers that never answer': { number: 40, left: 0.9 },
  'forty peers that answer whether they are there, and nothing else': { number: 40, there: Infinity, left: 0.9 },
  'five identities that begin exchanges and do not finish them': {
    number: 5,
    there: Infinity,
    attack: hold,
    left: 0.9,
    first: 40,
    steps: 800,
  },
  'five identities that begin exchanges and end them at once': {
    number: 5,
    there: Infinity,
    attack: withdraw,
    left: 0.8,
  },
}

for (const [what, { left, first = 0, ...liars }] of Object.entries(attacks)) {
  test(`${what} take few of the exchanges of the others, and none of their time`, async t => {
    const { steps } = liars
    const usual = await (steps ? train(gossip, { steps, number: 0 }) : undisturbed)
    const disturbed = await train(gossip, liars)
    const [expected, ok] = [usual.okAfter(first), disturbed.okAfter(first)]
    t.log(`${ok} exchanges instead of ${expected}`)
    t.true(ok > left * expected)
    t.true(disturbed.seconds < 1.05 * usual.seconds, `${disturbed.seconds} seconds instead of ${usual.seconds}`)
  })
}

test('synchronous peers go on without one that has fallen silent, or never took part', async t => {
  const rounds = { algorithm: 'local-sgd', every: 5 }
  const steps = 150
  const usual = await train(rounds, { steps, number: 0 })
  for (const there of [10, Infinity]) {
    const disturbed = await train(rounds, { steps, number: 1, there })
    t.log(`${disturbed.seconds} seconds instead of ${usual.seconds}`)
    t.true(disturbed.seconds < usual.seconds + 20)
  }
})

for (const [algorithm, every] of Object.entries({ 'all-reduce': 200, 'local-sgd': 5, moshpit: 5, 'd-psgd': 5 })) {
  test(`${algorithm}: a member that says that it takes part, and sends nothing, holds the others up once`, async t => {
    const { pauses } = await train({ algorithm, every }, { steps: 50, number: 1, there: Infinity, present: true })
    t.log(`${pauses.join(' and ')} seconds`)
    t.is(pauses.length, 1)
    t.true(pauses[0]! < 30)
  })
}

import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { zeroCounters } from '../../../../src/exchange/averager.ts'
import { wireFormat } from '../../../../src/exchange/compression/wire-format.ts'
import { mixWithNeighbours } from '../../../../src/exchange/rounds/neighbour-mixing.ts'
import type { PeerGroup } from '../../../../src/exchange/rounds/peer-group.ts'
import { ringAllReduce } from '../../../../src/exchange/rounds/ring-all-reduce.ts'
import { ROUND_PROTOCOL } from '../../../../src/exchange/rounds/round-message.ts'
import { Rounds } from '../../../../src/exchange/rounds/rounds.ts'
import { createTopology } from '../../../../src/exchange/topology/topologies.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../../../src/network/transport.ts'

const LENGTH = 300
const HONEST = ['a', 'b', 'd', 'e']
const LIAR = 'c'
const IDS = [...HONEST, LIAR]
const TRAINING_MS = 3000
const MINUTE = 60_000

const allocate = () => new Float32Array(LENGTH)
const float32 = wireFormat('float32')

/** What peers do in a round, by algorithm. */
const tasks = {
  ring: (group: PeerGroup) => ringAllReduce(allocate, 'float32').mean(group, allocate()),
  neighbours: (group: PeerGroup) =>
    mixWithNeighbours(
      group,
      createTopology('ring', { seed: 'run' }),
      allocate(),
      { own: allocate(), received: allocate() },
      float32,
    ),
}

/** A member that takes part in rounds, sends nothing to its victims, and answers every complaint with one about the next of the others. */
function lying(transport: Transport, victims: readonly string[], slanders: boolean): Transport {
  let turn = 0
  const slander = (topic: string) => {
    const accused = HONEST[turn++ % HONEST.length]
    const message = { version: 1, accused, round: 0, done: 0, ms: 0, ago: 0 }
    void transport.publish(topic, new TextEncoder().encode(JSON.stringify(message)))
  }
  return new Proxy(transport, {
    get(target, key: keyof Transport) {
      if (key === 'open') {
        return async (...[peer, protocol, signal]: Parameters<Transport['open']>) => {
          if (protocol === ROUND_PROTOCOL.id && victims.includes(peer))
            await new Promise((_, end) => signal.addEventListener('abort', end))
          return await target.open(peer, protocol, signal)
        }
      }
      if (key === 'subscribe' && slanders) {
        return (topic: string) =>
          target.subscribe(topic, () => {
            slander(topic)
            return 'accept'
          })
      }
      const value: unknown = target[key]
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

/**
 * Rounds that each honest peer finishes in every minute, and the members of its last one.
 * @param slow how many times as long the other peer trains between two rounds
 */
async function average(
  task: (group: PeerGroup) => Promise<unknown>,
  minutes: number,
  { wrap = transport => transport, slow = 1 }: { wrap?: (transport: Transport) => Transport; slow?: number },
) {
  const time = new VirtualTime()
  const links = createLinks({ kind: 'uniform', latency: 20 }, IDS, random('links'))
  const network = simulatedNetwork({ time, random: random('network'), links })
  const over = new AbortController()
  const join = async (id: string) => {
    const transport = id === LIAR ? wrap(network.transport(id)) : network.transport(id)
    await transport.start()
    for (const other of IDS) await transport.learn(other, [`/simulated/${other}`])
    const ports = { transport, clock: time, run: 'run', telemetry: { record() {} }, reputation: new Reputation(time) }
    const others = () => IDS.filter(other => other !== id)
    const init = { timeout: 2 * MINUTE, longest: LENGTH, counters: zeroCounters() }
    const rounds = new Rounds({ ...ports, others, recheck() {} }, init)
    await rounds.start()
    return { id, rounds, finished: new Array<number>(minutes).fill(0), members: '' }
  }
  const main = async () => {
    const peers = await Promise.all(IDS.map(join))
    time.schedule(minutes * MINUTE, () => over.abort('over'))
    await Promise.all(
      peers.map(async peer => {
        while (!over.signal.aborted) {
          await time.sleep(peer.id === LIAR ? slow * TRAINING_MS : TRAINING_MS)
          const outcome = await peer.rounds.runRound(async group => {
            await task(group)
            peer.members = group.members.join('')
            return 0
          }, over.signal)
          if (outcome === 'ok') peer.finished[Math.floor(time.now() / MINUTE)]! += 1
        }
        peer.rounds.stop()
      }),
    )
    return peers.filter(({ id }) => id !== LIAR)
  }
  return await time.run(main())
}

/** Where all go on but one at most, they do so without the liar, which holds them up in the first minute and in the sixth. */
const lies = {
  'sends nothing, and blames each of the others in turn': { how: 'ring', victims: HONEST, slanders: true, least: 4 },
  'sends nothing to its neighbours, and blames others': {
    how: 'neighbours',
    victims: ['b', 'd'],
    slanders: true,
    least: 4,
  },
  'sends nothing to one neighbour alone': { how: 'neighbours', victims: ['b'], slanders: false, least: 3 },
} as const

for (const [what, { how, victims, slanders, least }] of Object.entries(lies)) {
  test(`a member that ${what}: the others stay together, and are held up less and less`, async t => {
    const peers = await average(tasks[how], 10, { wrap: transport => lying(transport, victims, slanders) })
    const together = peers.filter(({ finished }) => [1, 2, 3, 4, 6, 7, 8, 9].every(minute => finished[minute]! >= 19))
    t.true(together.length >= least, JSON.stringify(peers.map(({ id, finished }) => [id, finished])))
    t.is(new Set(together.map(({ members }) => members)).size, 1)
  })
}

test('a slow member is waited for', async t => {
  for (const { members, finished } of await average(tasks.ring, 4, { slow: 8 })) {
    t.is(members, 'abcde')
    t.true(finished.every(rounds => rounds > 0))
  }
})

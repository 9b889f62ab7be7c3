import test from 'ava'
import type { PeerTrainer } from '../../src/compute/trainer/trainer.ts'
import { silentTelemetry } from '../../src/core/events/telemetry.ts'
import type { AveragerFactory, LastStep } from '../../src/exchange/averager.ts'
import { RuleState } from '../../src/exchange/averaging/rule-state.ts'
import { synchronousAverager } from '../../src/exchange/averaging/synchronous-rule.ts'
import { fingerprint } from '../../src/exchange/rounds/fingerprint.ts'
import { ringAllReduce } from '../../src/exchange/rounds/ring-all-reduce.ts'
import { checkpointStore } from '../../src/run/checkpoint/directory-store.ts'
import { openRunDirectory } from '../../src/run/checkpoint/run-directory.ts'
import { averagingSwarm } from '../support/averaging-pair.ts'
import { ShardHosts } from '../support/shard-hosts.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'
import { trainLoops } from '../support/virtual-loops.ts'

const folder = processFolder()
const specification = tinySpecification(tinyTextFile(folder), {
  model: { layers: 1, width: 8, heads: 1, context: 8 },
  steps: 60,
  schedule: { kind: 'cosine', warmup: 2 },
  averaging: { module: 'rule.mjs', every: 4 },
  heartbeat: { interval: 1, timeout: 5 },
})

interface Round extends LastStep {
  number: number
  members: number
  result: number
}

/** SlowMo, which also counts its rounds and logs them. */
const slowMo =
  (log: Round[]): AveragerFactory =>
  components =>
    synchronousAverager(components, { every: 4, timeout: 30 }, allocate => {
      const ring = ringAllReduce(allocate, 'float32')
      const [start, momentum, rounds] = [allocate(), allocate(), new Float32Array(1)]
      let commit = (): void => {}
      return {
        sharedState: { start, rounds, momentum },
        begin: values => start.set(values),
        async mix(group, values) {
          const last = { step: group.step, learningRate: group.learningRate }
          await ring.mean(group, values)
          const moved = momentum.map((each, i) => 0.5 * each + (start[i]! - values[i]!) / last.learningRate)
          const next = start.map((each, i) => each - last.learningRate * moved[i]!)
          values.set(next)
          commit = () => {
            start.set(next)
            momentum.set(moved)
            log.push({ ...last, number: ++rounds[0]!, members: group.members.length, result: fingerprint(next) })
          }
        },
        commit: () => commit(),
      }
    })

test("a joiner and a restarted site get a rule's state, and compute the others' result to the bit", async t => {
  const logs = { a: [] as Round[], b: [] as Round[], c: [] as Round[] }
  const { a } = await ShardHosts.play(specification, async (swarm, hosts) => {
    const start = (name: keyof typeof logs, init = {}) =>
      swarm.start(name, 0, { averager: slowMo(logs[name]), ...init })
    await start('a', { quorum: 2 })
    await start('b', { quorum: 2 })
    await swarm.until(() => hosts.b.step >= 10)
    hosts.b.stop()
    await swarm.until(() => hosts.a.step >= 17)
    await start('b')
    await swarm.until(() => hosts.a.step >= 33)
    await start('c', { introducer: 'id-a' })
    await hosts.a.ended
  })
  for (const log of [logs.b, logs.c]) {
    const common = log.filter(({ members }) => members === 3)
    t.true(common.length >= 3)
    for (const round of common) t.deepEqual(round, logs.a[round.number - 1])
  }
  t.like(logs.a[1], { step: 8, learningRate: Math.fround(a.all('step')[7]!.learningRate) })
})

/** Mixes on a ring, and counts the site's results in its own state. Each site's second averaging round fails halfway. */
const counting =
  (counts: Record<string, number[]>): AveragerFactory =>
  components =>
    synchronousAverager(components, { every: 2, timeout: 30 }, () => {
      const [count, log] = [new Float32Array(1), counts[components.transport.id]!]
      let calls = 0
      return {
        siteState: { count },
        async mix(group, values) {
          count[0]!++
          await group.gossip('ring', values)
          if (++calls === 2) values[0] = Number.NaN
        },
        commit: () => void log.push(count[0]!),
      }
    })

for (const [when, away] of Object.entries({ 'at once': 0.1, 'after the others have gone on': 8 }))
  test(`a site's own state counts no failed round, and survives a restart ${when}`, async t => {
    const counts = { a: [] as number[], b: [] as number[], c: [] as number[] }
    const { all } = await trainLoops(
      { a: {}, b: {}, c: { stops: 6, mends: true, away } },
      { averaging: { module: 'rule.mjs', every: 2 }, 'sites.pace': 'free' },
      counting(counts),
    )
    t.true(all('c', 'exchange').some(({ at, outcome }) => at > 7 + away && outcome === 'ok'))
    for (const log of Object.values(counts))
      t.deepEqual(
        log,
        log.map((_, i) => i + 1),
      )
  })

test('a site that has taken a newer model restores only its own state, and begins again', async t => {
  const [shared, own, before] = [new Float32Array(1), new Float32Array(1), new Float32Array(1)]
  const swarm = await averagingSwarm({
    peers: 1,
    initial: (_, length) => new Float32Array(length).fill(9),
    factory: components =>
      synchronousAverager(components, { every: 1, timeout: 30 }, () => ({
        sharedState: { shared },
        siteState: { own, before },
        begin: values => before.set(values.subarray(0, 1)),
        async mix() {},
      })),
  })
  swarm.peers[0]!.averager.outer!.resumeOwn!({ phi: Float32Array.of(1, 2, 3), velocity: new Float32Array(), age: 5 })
  t.deepEqual([shared[0], own[0], before[0]], [0, 2, 9])
  await swarm.stop()
})

test("a run directory keeps a rule's vectors", async t => {
  const directory = await openRunDirectory(`${folder}/run`)
  t.teardown(() => directory.close())
  const trainer = { layout: { tensors: [] } } as unknown as PeerTrainer
  const store = checkpointStore(trainer, { directory, specification }, silentTelemetry).outer!
  const vectors = { momentum: Float32Array.of(1, 2), rounds: Float32Array.of(7) }
  await store.write({ ...new RuleState(vectors, 2).save(), age: 7 }, 28)
  const restored = { momentum: new Float32Array(2), rounds: new Float32Array(1) }
  const state = new RuleState(restored, 2)
  state.restore((await store.read())!)
  t.deepEqual([restored, state.age], [vectors, 7])
})

test('state that cannot travel is refused by name', t => {
  for (const moments of [new Float32Array(3), 3 as unknown as Float32Array])
    t.throws(() => new RuleState({ moments }, 2), { message: /sharedState\.moments .* at most 2 values/ })
})

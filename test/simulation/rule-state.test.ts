import test from 'ava'
import type { PeerTrainer } from '../../src/compute/trainer/trainer.ts'
import { silentTelemetry } from '../../src/core/telemetry.ts'
import type { AveragerFactory, LastStep } from '../../src/exchange/averager.ts'
import { RuleState } from '../../src/exchange/averaging/rule-state.ts'
import { synchronousAverager } from '../../src/exchange/averaging/synchronous-rule.ts'
import { fingerprint } from '../../src/exchange/rounds/fingerprint.ts'
import { ringAllReduce } from '../../src/exchange/rounds/ring-all-reduce.ts'
import { checkpointStore } from '../../src/run/checkpoint/directory-store.ts'
import { openRunDirectory } from '../../src/run/checkpoint/run-directory.ts'
import { ShardHosts } from '../support/shard-hosts.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'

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

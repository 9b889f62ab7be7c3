import test from 'ava'
import { updatesIn } from '../../../../src/core/events/log-counts.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import type { SparseCall } from '../../../../src/core/vectors/parameters.ts'
import { reusedVectors } from '../../../../src/core/vectors/reused-vectors.ts'
import { sparse } from '../../../../src/exchange/algorithms/sparse.ts'
import { cutRanges } from '../../../../src/exchange/sparse/ranges.ts'
import { Schedule, USUAL_PERIOD } from '../../../../src/exchange/sparse/schedule.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'
import { disturbedNetwork } from '../../../support/disturbed-network.ts'
import { noise } from '../../../support/sparse-updates.ts'

test('a loop that pauses before it has answered does not hold up the updates of its partner', async t => {
  const { time, network } = disturbedNetwork({ kind: 'lan' })
  const kinds: unknown[] = []
  /** It takes the work on, and then never ends another step. */
  const workSparse = ({ fields }: SparseCall): Promise<SparseCall> => {
    kinds.push(fields.kind)
    const answer = { fields: { device: 'cuda' }, bytes: new Uint8Array() }
    return fields.kind === 'open' || fields.kind === 'load' ? Promise.resolve(answer) : new Promise(() => {})
  }
  const play = async () => {
    let opened = 0
    const { peers, layout } = await averagingSwarm({
      peers: 2,
      factory: given => {
        const parameters = { ...reusedVectors(given.parameters).parameters, ...(opened++ === 0 && { workSparse }) }
        return sparse({ every: 1 })({ ...given, parameters })
      },
      initial: (_, length) => noise(length, 'start', 1),
      clock: time,
      transportOf: id => network.transport(id),
    })
    for (let step = 1; step <= 100; step++) {
      for (const { host, averager } of step === 1 ? peers : peers.slice(1)) {
        host.takeStep()
        averager.onStep(host.step)
      }
      await time.sleep(500)
    }
    return updatesIn(await peers[0]!.averager.shared!.copy(new Float32Array(layout.length)))
  }
  const taken = await time.run(play())
  t.true(taken > 40, `${taken}`)
  t.deepEqual(kinds, ['open', 'load', 'extract'])
})

/** Returns the period after 200 steps of half a second, of each of which the accelerator spends this share on `sparse`. */
function periodAt(share: number): number {
  let now = 0
  const components = {
    ranges: cutRanges(layoutParameters([{ name: 'w', part: 'all', shape: [1000, 2000] }]).tensors),
    shards: [{ name: 'all' }],
    clock: { now: () => now },
    processorTime: () => ({ thread: 0, process: now }),
    sites: () => ['other'],
    progress: () => 0,
    sum: { claimsOf: () => undefined },
    feeds: { budget: () => 1e9, hasRoom: () => true, takesMerged: () => false, roundTripMs: 0 },
  }
  const schedule = new Schedule(components as unknown as ConstructorParameters<typeof Schedule>[0], 'auto')
  for (let step = 1; step <= 200; step++, now += 500) {
    schedule.onTrainerWork(500 * share, true)
    schedule.onStep(step)
  }
  return schedule.period
}

test('a short run of ten sites publishes every range after every step, even beside a busy processor', t => {
  let now = 0
  const components = {
    ranges: cutRanges(layoutParameters([{ name: 'w', part: 'all', shape: [600, 1000] }]).tensors),
    shards: [{ name: 'all' }],
    clock: { now: () => now },
    processorTime: () => ({ thread: now, process: now }),
    sites: () => [...'bcdefghij'],
    progress: () => 0,
    contribution: { period: () => 1, pacedSteps: () => 100 },
    sum: { claimsOf: () => undefined },
    feeds: { budget: () => 1e9, hasRoom: () => true, takesMerged: () => false, roundTripMs: 0 },
  }
  const schedule = new Schedule(components as unknown as ConstructorParameters<typeof Schedule>[0], 'auto')
  const due = Array.from({ length: 100 }, (_, step) => {
    now += 500
    return schedule.onStep(step + 1).length
  })
  t.deepEqual(new Set(due.slice(10)), new Set([4]))
})

test('the period falls only while the arithmetic takes little of an accelerator', t => {
  t.deepEqual([0.01, 0.1].map(periodAt), [1, USUAL_PERIOD])
})

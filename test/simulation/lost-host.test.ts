import test from 'ava'
import { mixtureOf } from '../../src/compute/models/registry.ts'
import { ShardTrainers } from '../../src/compute/trainer/shard-trainers.ts'
import { random } from '../../src/core/math/random.ts'
import { expertName } from '../../src/core/model/shard-layout.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { openPool } from '../../src/experiment/simulation/open-pool.ts'
import { VirtualPeer } from '../../src/experiment/simulation/virtual-peer.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import { divisionOf } from '../../src/run/specification/division.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'

const text = tinyTextFile(processFolder())

/** Virtual seconds of a step, until a host dies, and between which the speed of the others is measured. */
const STEP = 3
const KILLED = 15
const MEASURED = { from: 60, to: 120 }

/**
 * Steps a second of all peers with text.
 * @param parts stage, slice or expert that each peer trains
 * @param victim dies; without it, one peer fewer begins
 */
async function speed(form: object, parts: readonly number[], victim?: number): Promise<number> {
  const specification = tinySpecification(text, {
    steps: 1_000_000,
    data: { paths: [text], partitions: 4 },
    averaging: { every: 20 },
    heartbeat: { interval: 1, timeout: 5 },
    evaluation: { every: 1_000_000 },
    checkpoint: { every: 1_000_000 },
    ...form,
  })
  const pool = await openPool(specification, { peers: parts.length })
  const time = new VirtualTime()
  const ids = parts.map((_, i) => `peer-${i}`)
  const links = createLinks({ kind: 'uniform', latency: 5 }, ids, random('links'))
  const network = simulatedNetwork({ time, random: random('network'), links })
  const division = divisionOf(specification)
  const mixture = mixtureOf(specification.model)
  const components = { time, network, pool, random: random('peers') }
  const steps = new Map<string, number[]>()
  const peers = ids.map(
    (id, i) =>
      new VirtualPeer(
        { ...components, parts: division && new ShardTrainers(pool, division) },
        {
          ...{
            id,
            specification,
            partition: i % 4,
            expert: division || mixture ? 0 : parts[i]!,
            trains: mixture && [expertName(parts[i]!)],
            part: parts[i]!,
            region: 'a',
            quorum: ids.length,
          },
          steps: () => () => 1000 * STEP,
          keepsCheckpoints: false,
          onEvent: ({ type }) => {
            const now = time.now() / 1000
            if (type !== 'step' || now < MEASURED.from || !peers[i]!.hasText) return
            steps.set(id, [...(steps.get(id) ?? []), now])
          },
          onEnd: error => {
            throw error
          },
        },
      ),
  )
  const main = async () => {
    await null // the run of virtual time has begun
    for (const peer of peers) await time.busy(peer.start())
    if (victim !== undefined) time.schedule(1000 * KILLED, () => peers[victim]!.kill())
    await time.sleep(1000 * MEASURED.to)
  }
  await time.run(main())
  for (const peer of peers) peer.kill()
  await pool.close()
  return steps.values().reduce((sum, times) => sum + (times.length - 1) / (times.at(-1)! - times[0]!), 0)
}

const model = { layers: 1, width: 16, heads: 2, context: 16, experts: 2 }

for (const [name, form, parts] of [
  // The default batch. Four micro-batches do not keep the pipeline full: its speed then varies by 6% with the order of calls.
  ['a stage', { stages: 2, batch: 8 }, [0, 1, 0, 1, 1]],
  ['a slice', { slices: 2 }, [0, 1, 0, 1, 1]],
  ['an expert', { model }, [0, 1, 0, 1]],
  ['an expert of a mixture', { model: { ...model, route: 'token', copyEvery: 5, feedback: true } }, [0, 1, 0, 1]],
] as const) {
  test(`after the death of one of several hosts of ${name}, the others are as fast as if it had never been there`, async t => {
    const victim = parts.length - 1
    const ratio = (await speed(form, parts, victim)) / (await speed(form, parts.slice(0, victim)))
    t.log(`${ratio.toFixed(3)} of the speed without it`)
    t.true(ratio > 0.98)
  })
}

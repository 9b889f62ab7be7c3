import test from 'ava'
import { gpt } from '../../src/compute/models/gpt.ts'
import { mixtureOf } from '../../src/compute/models/registry.ts'
import { layoutModel } from '../../src/core/model/shard-layout.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../support/tiny-text.ts'
import { trainVirtualSwarm } from '../support/virtual-swarm.ts'

const text = tinyTextFile(processFolder())
const COPY_EVERY = 20
const specification = tinySpecification(text, {
  model: { layers: 1, width: 16, heads: 2, context: 16, experts: 3, route: 'token', copyEvery: COPY_EVERY },
  steps: 160,
  data: { paths: [text], partitions: 3 },
  heartbeat: { interval: 0.5, timeout: 2 },
})
const { shards } = layoutModel(gpt({ ...mixtureOf(specification.model)!, vocabulary: 256 }).parameters, 2)

test('experts are copied by those that do not train them, and one whose trainer is lost is taken over', async t => {
  const LOST = 5
  const swarm = await trainVirtualSwarm({
    specification,
    peers: { a: { trains: ['expert-0'] }, b: { trains: ['expert-1'] }, c: { trains: ['expert-2'], lostAt: LOST } },
    links: { kind: 'uniform', latency: 20 },
    seed: 'mixture',
  })
  for (const id of ['a', 'b']) {
    const copies = swarm.all(id, 'copy').filter(({ outcome }) => outcome === 'ok')
    t.is(new Set(copies.map(({ shard }) => shard)).size, 2)
    const ages = copies.flatMap(({ shard, age }) => (shard === 'expert-2' ? [] : [age]))
    t.true(ages.length > 4 && ages.every(age => age <= 1.5 * COPY_EVERY), ages.join(' '))
  }
  const takeovers = ['a', 'b'].flatMap(id =>
    swarm.all(id, 'state').filter(({ detail }) => detail?.includes('nobody trained')),
  )
  t.is(takeovers.length, 1, 'one of them takes it')
  t.regex(takeovers[0]!.detail!, /^trains expert-[01], expert-2; nobody trained expert-2$/)
  // The swarm notices the loss after one timeout, and waits one more.
  const begun = swarm.recorded[0]!.time
  const seconds = (takeovers[0]!.time - begun) / 1000
  t.true(seconds > LOST + 2 && seconds < LOST + 7, `after ${seconds} s`)
  // At the end both have the same model, up to the rounding of copies.
  const [a, b] = swarm.parameters
  for (const { name, offset, length } of shards) {
    const largest = Math.max(
      ...a!.subarray(offset, offset + length).map((value, i) => Math.abs(value - b![offset + i]!)),
    )
    t.true(largest < 0.02, `${name} differs by ${largest}`)
  }
})

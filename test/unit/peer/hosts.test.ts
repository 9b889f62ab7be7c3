import test from 'ava'
import type { Trainer } from '../../../src/compute/trainer/trainer.ts'
import type { Shard } from '../../../src/core/model/layout.ts'
import { consensusDistance } from '../../../src/core/vectors/vector.ts'
import { SwarmInProcess, tinySpecification } from '../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../support/tiny-text.ts'

const text = tinyTextFile(processFolder())

/** Steps that leave the parameters as they are, to seven digits: only exchanges change them. */
const STILL = { optimizer: { kind: 'sgd', learningRate: 1e-12 }, shards: 3 }

const copy = async (trainer: Trainer) => (await trainer.save()).parameters.slice()
const part = (values: Float32Array, { offset, length }: Shard) => values.subarray(offset, offset + length)
const sum = (vectors: readonly Float32Array[]) => vectors.reduce((total, v) => v.reduce((s, x) => s + x, total), 0)

test('peers average only the shards that both host, and preserve the sum of each', async t => {
  // They begin with unrelated parameters, which clipping would hardly let count.
  const swarm = new SwarmInProcess(t, tinySpecification(text, { ...STILL, averaging: { aggregation: 'mean' } }))
  const hosted = [
    [0, 1],
    [1, 2],
    [2, 0],
  ]
  const peers = []
  for (const [i, shards] of hosted.entries()) {
    let before: Promise<Float32Array> | undefined
    let hosts: string[] = []
    const peer = await swarm.add('abc'[i]!, {
      dials: [...'abc'].slice(0, i),
      partition: i,
      seed: i,
      quorum: 3,
      hosts: trainer => {
        before = copy(trainer)
        hosts = shards.map(shard => trainer.layout.shards[shard]!.name)
        return hosts
      },
    })
    peers.push({ peer, hosts, before: await before! })
  }
  await Promise.all(peers.map(({ peer }) => peer.ended))
  const after = await Promise.all(peers.map(({ peer }) => copy(peer.trainer)))
  for (const shard of peers[0]!.peer.trainer.layout.shards) {
    const isHost = peers.map(({ hosts }) => hosts.includes(shard.name))
    const old = peers.map(({ before }) => part(before, shard))
    const now = after.map(values => part(values, shard))
    const ofHosts = (vectors: readonly Float32Array[]) => vectors.filter((_, i) => isHost[i])
    t.true(Math.abs(sum(ofHosts(now)) - sum(ofHosts(old))) < 1e-3, shard.name)
    t.true(consensusDistance(ofHosts(now)) <= consensusDistance(ofHosts(old)) / 100 + 1e-9, shard.name)
    const other = isHost.indexOf(false)
    t.true(
      consensusDistance([now[other]!, old[other]!]) < 1e-9,
      `${shard.name} changed at a peer that does not host it`,
    )
  }
  for (const { peer, hosts } of peers) {
    const exchanges = peer.all('exchange')
    t.deepEqual([...new Set(exchanges.map(({ shard }) => shard))].toSorted(), hosts.toSorted())
    // The last offer may reach a partner that is done.
    const outcomes = new Set(exchanges.map(({ outcome }) => outcome))
    t.deepEqual(
      [...outcomes].filter(outcome => !['ok', 'busy', 'cancelled'].includes(outcome)),
      [],
    )
    t.deepEqual(peer.written.at(-1)!.hosts?.toSorted(), hosts.toSorted())
  }
})

test('a joiner gets the shards that it hosts and keeps its own values of the others', async t => {
  const swarm = new SwarmInProcess(
    t,
    tinySpecification(text, { ...STILL, steps: 1_000_000, averaging: { every: 1e6 } }),
  )
  const a = await swarm.add('a')
  await a.event('step')
  let before: Promise<Float32Array> | undefined
  const joiner = await swarm.add('j', {
    dials: ['a'],
    introducer: 'a',
    seed: 1,
    hosts: trainer => {
      before = copy(trainer)
      return [trainer.layout.shards[1]!.name]
    },
  })
  await joiner.event('step')
  const [own, source, now] = [await before!, await copy(a.trainer), await copy(joiner.trainer)]
  for (const [i, shard] of joiner.trainer.layout.shards.entries()) {
    const expected = part(i === 1 ? source : own, shard)
    t.true(consensusDistance([part(now, shard), expected]) < 1e-9, shard.name)
  }
})

test('hosts must be shards of the model', async t => {
  const swarm = new SwarmInProcess(t, tinySpecification(text))
  for (const hosts of [[], ['expert-3']]) {
    await t.throwsAsync(swarm.add(`a${hosts}`, { hosts: () => hosts }), { code: 'USAGE', message: /`hosts`/ })
  }
})

test('a peer that resumes with another shard gets it from the swarm', async t => {
  const swarm = new SwarmInProcess(
    t,
    tinySpecification(text, { ...STILL, steps: 1_000_000, averaging: { every: 1e6 } }),
  )
  const a = await swarm.add('a')
  await a.event('step')
  const [first, ...others] = a.trainer.layout.shards.map(({ name }) => name)
  const resumed = { step: 1000, tokens: 0, hosts: [first!] }
  const back = await swarm.add('b', {
    dials: ['a'],
    introducer: 'a',
    seed: 1,
    resumed,
    hosts: () => [first!, others[0]!],
  })
  const { step } = await back.event('step')
  const [source, now] = [await copy(a.trainer), await copy(back.trainer)]
  const added = a.trainer.layout.shards[1]!
  t.true(consensusDistance([part(now, added), part(source, added)]) < 1e-9)
  t.true(step > resumed.step, 'it lost steps')
})

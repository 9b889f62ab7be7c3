import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { mean } from '../../../../src/exchange/aggregation/aggregation-rule.ts'
import { sparseFormat } from '../../../../src/exchange/compression/compressor.ts'
import { allGather } from '../../../../src/exchange/rounds/all-gather.ts'
import type { GroupMean, PeerGroup } from '../../../../src/exchange/rounds/peer-group.ts'
import { ringAllReduce } from '../../../../src/exchange/rounds/ring-all-reduce.ts'

interface Message {
  chunks: Uint8Array[]
  notes: readonly number[]
}

/** Groups of `n` peers whose messages arrive at once. */
function groups(n: number, round = 1): { groups: PeerGroup[]; sent: number[] } {
  const members = Array.from({ length: n }, (_, i) => `peer-${i}`)
  const messages = new Map<string, PromiseWithResolvers<Message>>()
  const sent = members.map(() => 0)
  const message = (key: string) => {
    const known = messages.get(key) ?? Promise.withResolvers<Message>()
    messages.set(key, known)
    return known
  }
  return {
    sent,
    groups: members.map((self, rank) => ({
      round,
      self,
      members,
      aggregate: mean,
      async send(to, part, values, { encoding }, notes = []) {
        sent[rank]! += values.length
        message(`${self} ${to} ${part}`).resolve({ chunks: [...encoding.encode(values)], notes })
      },
      async receive(from, part, into, { encoding }) {
        const decoder = encoding.decoder(into)
        const { chunks, notes } = await message(`${from} ${self} ${part}`).promise
        for (const chunk of chunks) decoder.write(chunk)
        decoder.end()
        return notes
      },
      async all(tasks) {
        await Promise.all(tasks)
      },
    })),
  }
}

for (const codec of ['float32', 'int8'] as const) {
  test(`${codec}: all have the mean, the same to the bit, of any length among any number`, async t => {
    const stream = random('ring')
    for (let n = 1; n <= 6; n++) {
      for (const length of [0, 1, n, 600, 256 * n + 1]) {
        const vectors = Array.from({ length: n }, () => Float32Array.from({ length }, () => stream.normal()))
        const mean = Array.from({ length }, (_, i) => vectors.reduce((sum, vector) => sum + vector[i]! / n, 0))
        const { groups: all, sent } = groups(n)
        const allocate = () => new Float32Array(length)
        await Promise.all(all.map((group, i) => ringAllReduce(allocate, codec).mean(group, vectors[i]!)))
        for (const vector of vectors) {
          t.deepEqual(vector, vectors[0])
          const most = codec === 'float32' || n === 1 ? 1e-6 : 0.02
          t.true(mean.every((value, i) => Math.abs(value - vector[i]!) < most))
        }
        for (const values of sent) t.true(values <= 2 * (n - 1) * 256 * Math.ceil(length / n / 256))
      }
    }
  })
}

const sparse = (compressor: 'top-k' | 'random-k') => () =>
  allGather(allocate, (sender, round) => sparseFormat(compressor, 0.1, 'int8')(`${sender} ${round}`))

/** And how far the mean of 400 rounds may be off, of values of standard deviation 1. */
const averagings: [string, () => GroupMean, number][] = [
  ['ring, int8', () => ringAllReduce(allocate, 'int8'), 1e-4],
  ['ring, int4', () => ringAllReduce(allocate, 'int4'), 1e-3],
  ['top-k to all', sparse('top-k'), 0.02],
  ['random-k to all', sparse('random-k'), 0.04],
]

const LENGTH = 600
const allocate = () => new Float32Array(LENGTH)

for (const [name, create, most] of averagings) {
  test(`${name}: what one round leaves out is in the next, and a round that failed counts for nothing`, async t => {
    const n = 3
    const stream = random('left out')
    const peers = Array.from({ length: n }, () => ({ averaging: create(), given: allocate() }))
    for (const { given } of peers) for (let i = 0; i < LENGTH; i++) given[i] = stream.normal()
    const arrived = new Float64Array(LENGTH)
    const rounds = 400
    for (let round = 1; round <= rounds; round++) {
      for (const fails of round % 10 === 0 ? [true, false] : [false]) {
        const { groups: all } = groups(n, fails ? -round : round)
        const means = peers.map(({ given }) => given.slice())
        await Promise.all(all.map((group, i) => peers[i]!.averaging.mean(group, means[i]!)))
        if (fails) continue
        for (const { averaging } of peers) averaging.commit()
        for (const mean of means) t.deepEqual(mean, means[0])
        for (let i = 0; i < LENGTH; i++) arrived[i]! += means[0]![i]! / rounds
      }
    }
    const mean = arrived.map((_, i) => peers.reduce((sum, { given }) => sum + given[i]! / n, 0))
    const error = Math.sqrt(arrived.reduce((sum, value, i) => sum + (value - mean[i]!) ** 2, 0) / LENGTH)
    t.true(error < most, String(error))
  })
}

for (const [name, create] of averagings) {
  test(`${name}: all learn whether one sent another note`, async t => {
    for (const notes of [
      [7, 7, 7, 7],
      [7, 7, 8, 7],
      [8, 7, 7, 7],
    ]) {
      const { groups: all } = groups(4)
      const alike = await Promise.all(all.map((group, i) => create().mean(group, allocate(), notes[i]!)))
      t.deepEqual(new Set(alike), new Set([notes.every(note => note === 7)]))
    }
  })
}

import test from 'ava'
import { halvingMean } from '../../../../src/exchange/rounds/halving-mean.ts'
import type { PeerGroup } from '../../../../src/exchange/rounds/peer-group.ts'

/** Member i has the values i, i + 1, ... */
async function meanOf(n: number, length: number, odd = -1) {
  const members = Array.from({ length: n }, (_, i) => `${i}`)
  const letters = new Map<string, PromiseWithResolvers<[Float32Array, readonly number[]]>>()
  const letter = (key: string) => letters.get(key) ?? letters.set(key, Promise.withResolvers()).get(key)!
  const vectors = members.map((_, i) => Float32Array.from({ length }, (_, k) => i + k))
  const groupOf = (self: string): Partial<PeerGroup> => ({
    self,
    members,
    all: async tasks => void (await Promise.all(tasks)),
    send: async (to, part, values, _, notes) => letter(`${self} ${to} ${part}`).resolve([values.slice(), notes!]),
    async receive(from, part, into) {
      const [values, notes] = await letter(`${from} ${self} ${part}`).promise
      into.set(values)
      return notes
    },
  })
  const means = members.map((self, i) =>
    halvingMean(groupOf(self) as PeerGroup, vectors[i]!, new Float32Array(length), Number(i === odd)),
  )
  return { alike: new Set(await Promise.all(means)), vectors, messages: letters.size / n }
}

for (const [n, length] of [
  [18, 1],
  [23, 100],
  [64, 10],
] as const)
  test(`${n} members get the same mean of ${length} values in 2 log2 n trips`, async t => {
    const { alike, vectors, messages } = await meanOf(n, length)
    t.deepEqual([...alike], [true])
    t.is(new Set(vectors.map(String)).size, 1)
    t.true(vectors[0]!.every((value, k) => Math.abs(value - k - (n - 1) / 2) < 1e-4))
    t.true(messages <= 2 * Math.ceil(Math.log2(n)) + 2)
  })

test('all members learn that one has another note', async t => {
  t.deepEqual([...(await meanOf(23, 0, 7)).alike], [false])
})

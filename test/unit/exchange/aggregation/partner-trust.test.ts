import test from 'ava'
import { PartnerTrust } from '../../../../src/exchange/aggregation/partner-trust.ts'

const SIZE = 1

/** The weights of a partner that comes again and again from far away, whose corrections change the loss of 1 to `after`. */
async function weights(after: number, distanceAt = (_meeting: number) => 2, tolerance = 0): Promise<number[]> {
  const trust = new PartnerTrust()
  const values = new Float32Array(64).fill(SIZE)
  const half = new Float32Array(new SharedArrayBuffer(4 * 64)).fill(1)
  const subject = { shard: 'all', tryOut: async () => ({ before: 1, after, tolerance }) }
  trust.begin(subject, values)
  const seen: number[] = []
  for (let step = 600; step < 1000; step += 40) {
    seen.push(
      await trust.weigh('far', subject, { half, distance: distanceAt(seen.length), own: { values, size: SIZE }, step }),
    )
  }
  return seen
}

test('a far partner that does harm is not followed, and one that does much good is', async t => {
  t.true((await weights(1.5)).every(weight => weight === 0))
  t.true((await weights(0.5)).every(weight => weight > 0))
})

test('a far partner that does a little good is followed a little, so that the two come no further apart', async t => {
  t.true((await weights(0.99)).every(weight => weight > 0))
})

test('a far partner that does a little harm passes once in 256 steps, and each time that it has come closer', async t => {
  const gently = async (after: number, distanceAt: (meeting: number) => number) =>
    (await weights(after, distanceAt)).flatMap((weight, meeting) => (weight >= 0.25 ? meeting : []))
  const all = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
  t.deepEqual(await gently(1.02, () => 0.9), [0, 7])
  t.deepEqual(await gently(1.02, meeting => 0.9 * 0.85 ** meeting), all)
  t.deepEqual(await gently(0.99, () => 0.9), all)
})

test('a tolerance excuses harm from a related model, but not from an unrelated one', async t => {
  const first = async (distance: number, tolerance: number) => (await weights(1.1, () => distance, tolerance))[0]
  t.deepEqual([await first(0.9, 0), await first(0.9, 0.125), await first(2, 0.125)], [0, 0.25, 0])
})

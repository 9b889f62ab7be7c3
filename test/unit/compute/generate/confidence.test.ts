import test from 'ava'
import { calibrate, isotonic } from '../../../../src/compute/generate/calibrate.ts'
import { confidenceIn, marginFor } from '../../../../src/compute/generate/confidence.ts'
import type { GeneratedToken } from '../../../../src/compute/generate/token-generator.ts'
import { random } from '../../../../src/core/math/random.ts'

test('isotonic regression keeps what ascends, and takes the mean of what descends', t => {
  t.deepEqual(isotonic([1, 2, 3]), [1, 2, 3])
  t.deepEqual(isotonic([1, 4, 2, 3, 5]), [1, 3, 3, 3, 5])
  t.deepEqual(isotonic([3, 2, 1]), [2, 2, 2])
  t.deepEqual(isotonic([]), [])
})

test('the curve of two models says how often they agree, and in which share of the answers some margin is lower', async t => {
  // They agree with the probability of the margin.
  const stream = random('calibrate')
  const agreed = new Map<number, boolean>()
  const small = {
    async *generate({ count }: { count: number }): AsyncGenerator<GeneratedToken> {
      for (let i = 0; i < count; i++) {
        const [margin, token] = [stream.next(), agreed.size]
        agreed.set(token, stream.next() < margin)
        yield { token, margin, logProbability: 0, alternatives: [] }
      }
    },
  }
  const larger = {
    review: async (tokens: readonly number[], first: number) =>
      tokens.slice(first).map(token => ({ best: agreed.get(token) ? token : -1, logProbability: 0, margin: 1 })),
  }
  const prompts = Array.from({ length: 400 }, () => [0])
  const curve = await calibrate(small, larger, { prompts, count: 20 }, new AbortController().signal)
  for (const margin of [0.1, 0.5, 0.9]) t.true(Math.abs(confidenceIn(curve, margin) - margin) < 0.08, `${margin}`)
  t.deepEqual(
    curve.agreement,
    curve.agreement.toSorted((a, b) => a - b),
  )
  // Of 20 even margins the least is below x with the probability 1 - (1 - x)^20.
  const half = 1 - 0.5 ** (1 / 20)
  t.true(Math.abs(marginFor(0.5, curve) - half) < 0.06)
  t.true(marginFor(0.1, curve) <= marginFor(0.9, curve))
})

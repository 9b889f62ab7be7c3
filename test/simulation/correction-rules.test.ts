import test from 'ava'
import { random } from '../../src/core/math/random.ts'
import { addScaled, consensusDistance } from '../../src/core/vectors/vector.ts'
import { BOUND_BLOCK, boundsLength } from '../../src/exchange/compression/codec.ts'
import { int8 } from '../../src/exchange/compression/int8.ts'
import { halfCorrection } from '../../src/exchange/pairing/correction.ts'
import { randomMatching } from '../support/random-matching.ts'

/** The full correction of what separates two decoded values, whose error bounds add up to `bound`. */
type Rule = (difference: number, bound: number) => number

const rules: Record<string, Rule> = {
  'the difference': difference => difference,
  'soft shrinkage': (difference, bound) => Math.sign(difference) * Math.max(0, Math.abs(difference) - bound),
  'firm shrinkage (chosen)': (difference, bound) => {
    const half = Float32Array.of(0)
    halfCorrection(half, Float32Array.of(difference), Float32Array.of(bound))
    return 2 * half[0]!
  },
}

/** Makes of each vector what its partner decodes. Returns the error bounds of both, added up. */
function decodeBoth(vectors: readonly Float32Array[]): Float32Array {
  const sum = new Float32Array(boundsLength(vectors[0]!.length))
  for (const vector of vectors) {
    const bounds = new Float32Array(sum.length)
    const decoder = int8.decoder(vector, bounds)
    for (const chunk of int8.encode(vector.slice())) decoder.write(chunk)
    decoder.end()
    addScaled(sum, bounds, 1)
  }
  return sum
}

/**
 * Root mean square disagreement per parameter after mixing, mean of the second half of the rounds: 8 peers, 1024
 * parameters of standard deviation 0.02, random matchings, Gaussian local drift in each round.
 */
function steadyDisagreement(drift: number, rule: Rule | undefined): number {
  const stream = random('correction-rules')
  const [length, rounds] = [1024, 160]
  const members = Array.from({ length: 8 }, (_, i) => `peer-${i}`)
  const start = Float32Array.from({ length }, () => 0.02 * stream.normal())
  const vectors = new Map(members.map(id => [id, start.map(value => value + 2e-5 * stream.normal())]))
  const all = [...vectors.values()]
  let sum = 0
  for (let round = 0; round < rounds; round++) {
    for (const vector of all) for (let i = 0; i < length; i++) vector[i]! += drift * stream.normal()
    for (const [left, right] of randomMatching(members, 'correction-rules', round)) {
      const [a, b] = [vectors.get(left)!, vectors.get(right)!]
      const [x, y] = [a.slice(), b.slice()]
      const bounds = rule ? decodeBoth([x, y]) : new Float32Array(boundsLength(length))
      for (let i = 0; i < length; i++) {
        const difference = x[i]! - y[i]!
        const half = (rule ? rule(difference, bounds[Math.floor(i / BOUND_BLOCK)]!) : difference) / 2
        a[i]! -= half
        b[i]! += half
      }
    }
    if (round >= rounds / 2) sum += consensusDistance(all) / length
  }
  return Math.sqrt(sum / (rounds / 2))
}

/** Prints the comparison behind docs/internals/protocol.md#quantization-error with `ava -v`. */
test('firm shrinkage is never far from the best rule, and by far the best where peers agree', t => {
  for (const drift of [0, 1e-5, 1e-4, 1e-3]) {
    const results = Object.entries(rules).map(([name, rule]) => ({ name, rms: steadyDisagreement(drift, rule) }))
    const best = Math.min(...results.map(({ rms }) => rms))
    const chosen = results.at(-1)!.rms
    t.true(chosen <= 1.35 * best, `drift ${drift}: ${chosen} against ${best}`)
    if (drift === 0) t.true(chosen < results[0]!.rms)
    const exact = steadyDisagreement(drift, undefined)
    for (const { name, rms } of [...results, { name: 'float32', rms: exact }]) {
      t.log(`drift ${drift}: ${rms.toExponential(2)} ${name}`)
    }
  }
})

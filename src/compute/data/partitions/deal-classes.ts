import { MurmurError } from '../../../core/errors.ts'
import type { Random } from '../../../core/math/random.ts'
import type { SplitInit } from './partition.ts'

/**
 * Smaller shapes would overflow a logarithm. They give the same result: all but one of the proportions are 0 for much
 * larger shapes.
 */
const SMALLEST_SHAPE = 1e-300

/**
 * The logarithm of a Gamma(shape, 1) variate. For small shapes, the variates themselves underflow: half of those of
 * shape 0.001 are below 1e-300.
 *
 * Marsaglia & Tsang 2000, "A simple method for generating gamma variables": rejection from a normal variate for shape
 * >= 1; below 1, Gamma(shape) is Gamma(shape + 1) U^(1 / shape).
 * @param shape must be > 0
 */
export function logGammaVariate(random: Random, shape: number): number {
  const boost = shape < 1 ? Math.log(1 - random.next()) / Math.max(shape, SMALLEST_SHAPE) : 0
  const d = (shape < 1 ? shape + 1 : shape) - 1 / 3
  const c = 1 / Math.sqrt(9 * d)
  while (true) {
    const x = random.normal()
    const root = 1 + c * x
    if (root <= 0) continue
    const v = root * root * root
    if (Math.log(1 - random.next()) < x * x * 0.5 + d * (1 - v + Math.log(v))) return Math.log(d * v) + boost
  }
}

/**
 * A draw from the symmetric Dirichlet distribution: `n` proportions with sum 1, about equal for large `alpha`, most of
 * them 0 for small `alpha`. Normalises gamma variates (Devroye 1986, XI.4), as logarithms relative to the largest one.
 * @param alpha concentration, must be > 0
 * @param n must be >= 1
 */
export function dirichlet(random: Random, alpha: number, n: number): Float64Array {
  const logs = Float64Array.from({ length: n }, () => logGammaVariate(random, alpha))
  const largest = logs.reduce((most, log) => Math.max(most, log))
  const weights = logs.map(log => Math.exp(log - largest))
  const sum = weights.reduce((total, weight) => total + weight, 0)
  return weights.map(weight => weight / sum)
}

/**
 * Gives every partition exactly `each` classes, and divides a class evenly among its holders. This is the label skew of McMahan et al.
 * 2017 (arXiv:1602.05629), except that no partition can draw one class twice.
 * @param byClass the units of each class, in random order
 * @throws MurmurError `CORPUS_TOO_SMALL` if a class would be left out, or has fewer units than holders
 */
export function dealClasses(
  byClass: ReadonlyMap<string, readonly number[]>,
  each: number,
  { partitions: count, random }: SplitInit,
): number[][] {
  const least = Math.ceil(byClass.size / count)
  if (each < least || each > byClass.size)
    refuse(
      `Expected data.classesPerPartition from ${least} to ${byClass.size}, so that ${count} partitions hold all ${byClass.size} classes, got ${each}`,
    )
  const stream = random.fork('classes')
  const classes = [...byClass.keys()].sort().map(name => ({ name, holders: [] as number[][] }))
  const partitions = Array.from({ length: count }, (): number[] => [])
  for (const partition of partitions) {
    // A random fraction breaks the ties between the classes that have the fewest holders.
    const ranked = classes.map(({ holders }) => ({ holders, rank: holders.length + stream.next() }))
    for (const { holders } of ranked.sort((a, b) => a.rank - b.rank).slice(0, each)) holders.push(partition)
  }
  for (const { name, holders } of classes) {
    const units = byClass.get(name)!
    if (units.length < holders.length)
      refuse(
        `Class ${name} is too small for its ${holders.length} partitions: add data, or lower data.partitions or data.classesPerPartition`,
      )
    for (const [i, unit] of units.entries()) holders[i % holders.length]!.push(unit)
  }
  return partitions
}

function refuse(message: string): never {
  throw new MurmurError({ code: 'CORPUS_TOO_SMALL', message })
}

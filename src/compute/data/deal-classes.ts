import { MurmurError } from '../../core/errors.ts'
import type { SplitInit } from './partition.ts'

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

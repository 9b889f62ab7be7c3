import { MurmurError } from '../../../core/errors.ts'
import type { Random } from '../../../core/math/random.ts'
import { indexAt, startsOf } from '../documents/corpus.ts'
import type { CorpusDocument } from '../documents/corpus-document.ts'
import { dealClasses, dirichlet } from './deal-classes.ts'
import { ascending, chunks, holdOutUnits, joinAdjacent, type Segment, type Split, type SplitInit } from './partition.ts'

export interface ClassSplitInit extends SplitInit {
  /** Concentration: small for partitions of few classes, large for nearly iid ones. Must be > 0. */
  alpha: number
  /** Gives each partition exactly this many classes. `alpha` and `least` then have no effect. */
  classesPerPartition?: number | undefined
  /** Smallest size of a partition, in units or tokens, as far as the data suffices. Normally a batch. */
  least: number
}

export interface ClassSplit<T> extends Split<T> {
  /** For each partition, the share of its largest class in its units. */
  largestClass: number[]
  /** Units that were moved to partitions that were too small. */
  moved: number
}

/** Names of units and classes, for messages. */
export interface UnitNames {
  /** What the units are called, in the plural. */
  units: string
  /** What distinguishes classes, in the plural. */
  classes: string
}

/**
 * Splits text as `splitByClass` does, in the chunks that `iid` would use. A chunk has the class of the document at its
 * middle.
 * @param sizes the documents' lengths, in tokens
 * @param classes the class of each document
 * @throws MurmurError `CORPUS_TOO_SMALL`
 */
export function splitTextByClass(
  sizes: readonly number[],
  classes: readonly string[],
  init: ClassSplitInit,
): ClassSplit<Segment> {
  const units = chunks(sizes, init)
  const starts = startsOf(sizes)
  const least = Math.ceil(init.least / (units[0]?.length ?? 1))
  const split = splitByClass(
    units.map(unit => unit.length),
    units.map(unit => classes[indexAt(starts, unit.start + Math.floor(unit.length / 2))]!),
    { units: 'chunks of text', classes: 'folders or documents' },
    { ...init, least },
  )
  const segments = (indexes: number[]) => joinAdjacent(indexes.map(index => units[index]!))
  return { ...split, validation: segments(split.validation), partitions: split.partitions.map(segments) }
}

/**
 * Holds out the same validation set as `iid`, and distributes the other units of every class c over the partitions in
 * proportions p_c ~ Dirichlet(alpha) (Li et al. 2022, arXiv:2102.02079, after Hsu et al. 2019, arXiv:1909.06335, who
 * draw proportions of classes for each partition). A partition's share of a class is p_c to within a unit. The sizes of
 * partitions differ too. A partition with fewer than `least` units then receives random units of the largest partition
 * until it has `least`. With `classesPerPartition`, `dealClasses` distributes the units instead.
 * @param sizes the units' sizes, which are about equal
 * @param classes the class of each unit. A class's proportions depend on its name and the seed alone.
 * @returns indexes of units, ascending
 * @throws MurmurError `CORPUS_TOO_SMALL` when there are fewer units than parts, or all are of one class
 */
export function splitByClass(
  sizes: readonly number[],
  classes: readonly string[],
  names: UnitNames,
  init: ClassSplitInit,
): ClassSplit<number> {
  const { validation, rest } = holdOutUnits(sizes, names.units, init)
  const { classesPerPartition: each } = init
  if (new Set(classes).size < 2) throw oneClass(names, each ? 'classes' : 'dirichlet')
  const byClass = Map.groupBy(rest, index => classes[index]!)
  const { partitions, moved } = each
    ? { partitions: dealClasses(byClass, each, init), moved: 0 }
    : drawProportions(byClass, { ...init, least: Math.min(init.least, Math.floor(rest.length / init.partitions)) })
  return {
    validation,
    partitions: partitions.map(ascending),
    largestClass: partitions.map(part => largestShare(part.map(index => classes[index]!))),
    moved,
  }
}

function drawProportions(
  byClass: ReadonlyMap<string, readonly number[]>,
  init: ClassSplitInit,
): { partitions: number[][]; moved: number } {
  const stream = init.random.fork('dirichlet')
  const partitions = Array.from({ length: init.partitions }, (): number[] => [])
  for (const [name, members] of byClass) assignMembers(members, partitions, init.alpha, stream.fork('class').fork(name))
  return { partitions, moved: topUp(partitions, init.least, stream.fork('top-up')) }
}

/**
 * Spaces the members evenly in [0, 1) and assigns each to the partition whose interval contains it. The random offset
 * makes the expected shares correct even for a class of a single unit.
 */
function assignMembers(
  members: readonly number[],
  partitions: readonly number[][],
  alpha: number,
  stream: Random,
): void {
  const proportions = dirichlet(stream, alpha, partitions.length)
  const offset = stream.next()
  let owner = 0
  let end = proportions[0]!
  for (const [i, member] of members.entries()) {
    const position = (i + offset) / members.length
    while (position >= end && owner < partitions.length - 1) end += proportions[++owner]!
    partitions[owner]!.push(member)
  }
}

/**
 * Moves units from the largest partition to those with fewer than `least`, and returns how many it moved. A partition
 * with more than `least` units always exists, because the mean is at least `least`.
 */
function topUp(partitions: readonly number[][], least: number, stream: Random): number {
  let moved = 0
  for (const poor of partitions) {
    for (; poor.length < least; moved++) {
      const rich = partitions.reduce((most, part) => (part.length > most.length ? part : most))
      const last = rich.pop()!
      const at = stream.integer(rich.length + 1)
      poor.push(rich[at] ?? last)
      if (at < rich.length) rich[at] = last
    }
  }
  return moved
}

function largestShare(classes: readonly string[]): number {
  const counts = new Map<string, number>()
  for (const name of classes) counts.set(name, (counts.get(name) ?? 0) + 1)
  return counts.values().reduce((most, count) => Math.max(most, count)) / classes.length
}

function oneClass({ units, classes }: UnitNames, kind: string): MurmurError {
  return new MurmurError({
    code: 'CORPUS_TOO_SMALL',
    message: `A ${kind} partition needs ${units} from at least two ${classes}, got one: add data, or use \`data.partition: iid\``,
    details: { classes: 1, expected: 2 },
  })
}

/**
 * The class of every document: the folder directly below the given path. Documents outside such folders form one
 * class. If there is only one class, every document becomes a class of its own.
 *
 * Classes depend on names alone, so peers whose data has the same fingerprint compute the same classes.
 */
export function textClasses(documents: readonly Pick<CorpusDocument, 'name'>[]): string[] {
  const folders = documents.map(({ name }) => folderOf(name))
  return new Set(folders).size > 1 ? folders : documents.map((_, index) => String(index))
}

/** Returns a document's top folder. The name of a scoped npm package spans two folders. */
function folderOf(name: string): string {
  return /^(@[^/]+\/)?[^/]+(?=\/)/.exec(name)?.[0] ?? ''
}

import * as z from 'zod'
import { startSha256 } from '../../../core/bytes/sha256.ts'
import { MurmurError } from '../../../core/errors.ts'
import { random } from '../../../core/math/random.ts'
import { count, keyDocumentation, share } from '../../../core/settings/setting.ts'
import type { OpenDataInit } from '../open-data.ts'
import type { ClassSplit, ClassSplitInit } from './class-partition.ts'
import type { Split, SplitInit } from './partition.ts'

// Settings of partitions, common to all kinds of data, and what follows from them for one peer.

/** Default concentration, common in comparisons of non-iid training. */
const DEFAULT_ALPHA = 0.1
const DEFAULT_CLASSES = 2

/** The partitions of a corpus that peers share. */
export const CORPUS_PARTITIONS = 4

export const partitions = () =>
  count(65_536).default(CORPUS_PARTITIONS).register(keyDocumentation, {
    description:
      'Number of partitions of the training data. Each peer trains on one: that of `--partition`, or else the least used. The default holds for the built-in text and for a `partition` other than `iid`. Your own files, and `murmur train`, get 1.',
    unit: 'partitions',
  })

export const validation = () =>
  share().default(0.1).register(keyDocumentation, {
    description: 'Share held out, the same for every peer, to measure the validation loss on.',
    unit: 'fraction of the data',
    source: 'nanoGPT, github.com/karpathy/nanoGPT',
  })

export const alpha = () =>
  z.number().gt(0).max(1_000_000).optional().register(keyDocumentation, {
    description: 'Concentration: 0.1 gives partitions of few classes and unequal sizes, 100 nearly iid ones.',
    default: DEFAULT_ALPHA,
    only: 'partition: dirichlet',
    source: 'Hsu et al. 2019, arXiv:1909.06335',
  })

export const classesPerPartition = () =>
  count(65_536).optional().register(keyDocumentation, {
    description: 'Number of classes that each partition holds.',
    default: DEFAULT_CLASSES,
    only: 'partition: classes',
    source: 'McMahan et al. 2017, arXiv:1602.05629',
  })

interface PartitionSettings {
  partition: string
  alpha?: number
  classesPerPartition?: number
  validation: number
}

/** The kinds of partition with label skew, each with the setting that says how much. */
const SKEWS = [
  { kind: 'dirichlet', key: 'alpha', usual: DEFAULT_ALPHA },
  { kind: 'classes', key: 'classesPerPartition', usual: DEFAULT_CLASSES },
] as const

export const hasLabelSkew = ({ partition }: Pick<PartitionSettings, 'partition'>): boolean =>
  SKEWS.some(({ kind }) => kind === partition)

/** Adds a skew's default only to its own kind of partition, so that it is not part of the identity of other runs. */
export function withSkew<T extends PartitionSettings>(data: T): T {
  const skew = SKEWS.find(({ kind }) => kind === data.partition)
  return skew ? { ...data, [skew.key]: data[skew.key] ?? skew.usual } : data
}

export function rejectOtherSkew(data: PartitionSettings, context: z.RefinementCtx): void {
  for (const { kind, key } of SKEWS) {
    if (data.partition === kind || data[key] === undefined) continue
    const message = `left out, as data.partition is ${data.partition} and not ${kind}`
    context.addIssue({ code: 'custom', path: [key], message, params: { value: data[key] } })
  }
}

export function classSplitInit(settings: PartitionSettings, init: OpenDataInit, least: number): ClassSplitInit {
  const { alpha = DEFAULT_ALPHA, classesPerPartition } = settings
  return { ...splitInit(settings, init), alpha, classesPerPartition, least }
}

export function splitInit({ validation }: PartitionSettings, { seed, partition }: OpenDataInit): SplitInit {
  const { index, count } = partition
  if (!Number.isInteger(count) || count < 1 || !Number.isInteger(index) || index < 0 || index >= count) {
    throw new MurmurError({
      code: 'USAGE',
      message: `Expected --partition to be from 0 to ${count - 1}, as the run has ${count} partitions, got ${index}`,
      details: { index, count },
    })
  }
  return { random: random(seed).fork('data'), partitions: count, validation }
}

/** The random stream for the order of a peer's batches. */
export function batchOrder({ seed, stream, partition }: OpenDataInit) {
  return random(seed)
    .fork('batches')
    .fork(stream ?? partition.index)
}

export function describePartition({ partition }: OpenDataInit): string {
  return `partition ${partition.index + 1} of ${partition.count}`
}

/**
 * Describes how far a partition with label skew is from an iid one. @param unit what a unit is called, in the singular
 */
export function describeImbalance(
  split: Split<unknown> | ClassSplit<unknown>,
  { alpha, classesPerPartition }: PartitionSettings,
  { partition }: OpenDataInit,
  unit: string,
): string {
  if (!('largestClass' in split)) return ''
  const share = Math.round(100 * split.largestClass[partition.index]!)
  const count = `${split.moved} ${split.moved === 1 ? unit : `${unit}s`}`
  const moved = split.moved > 0 ? `, ${count} moved to partitions with less than a batch` : ''
  const skew = classesPerPartition ? `${classesPerPartition} of the classes` : `dirichlet ${alpha}`
  return `; ${skew}: largest class ${share}% of this partition${moved}`
}

/** A hash of names and sizes, by which peers recognise the same data. */
export function fingerprint(parts: readonly (string | Uint8Array)[]): string {
  const hash = startSha256()
  for (const part of parts) hash.update(part).update('\n')
  return hash.hex().slice(0, 16)
}

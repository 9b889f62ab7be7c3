import type { CellRecord } from '../cell-record.ts'
import type { Analysis } from './analysis.ts'

/** Warns where arms may differ for another reason than their settings suggest: unused data, other initial weights or other scored examples. */
export function setupWarnings({ records }: Analysis): string[] {
  const partial = records.filter(record => heldPartitions(record) < (record.data?.partitions ?? 0))
  const unused = Map.groupBy(partial, record => `${heldPartitions(record)} of ${record.data!.partitions}`)
  const unlike = begunApart(records)
  const apart = scoredApart(records, ({ seed, scored }) => `${seed} ${scored!.data}`)
  return [
    ...(apart.length > 0
      ? [
          `The cells of ${armsOf(apart)} were not all scored on the same examples, because they differ in \`test\`, in the context or in how the data is held out.`,
        ]
      : []),
    ...Array.from(
      unused,
      ([share, cells]) =>
        `The peers of ${armsOf(cells)} held only ${share} partitions, so the rest of the data was never trained on. Without data.partitions, they cover it once.`,
    ),
    ...(unlike.length > 0
      ? [
          `The arms ${armsOf(unlike)} did not all begin from the same weights. Seed the script's model with MURMUR_SEED.`,
        ]
      : []),
  ]
}

/** Says why the cells of one set of conditions cannot be compared, as in "a and b began from different weights". */
export function inequality(records: readonly CellRecord[]): string | undefined {
  const [apart, unlike] = [scoredApart(records, ({ seed }) => `${seed}`), begunApart(records)]
  if (apart.length > 0) return `${armsOf(apart)} were scored on different examples`
  return unlike.length > 0 ? `${armsOf(unlike)} began from different weights` : undefined
}

type Key = (record: CellRecord) => string | undefined

const scoredApart = (records: readonly CellRecord[], alike: Key): CellRecord[] =>
  differing(records, alike, ({ scored }) => scored?.checksum)

const begunApart = (records: readonly CellRecord[]): CellRecord[] =>
  differing(
    records,
    ({ seed, conditions, start }) => JSON.stringify([seed, conditions, start!.parameters]),
    ({ start }) => start?.checksum,
  )

/** Returns the cells whose checksum is not that of all others which are `alike`. Cells without one are left out. */
function differing(records: readonly CellRecord[], alike: Key, checksum: Key): CellRecord[] {
  const groups = Map.groupBy(records.filter(checksum), alike)
  return [...groups.values()].filter(cells => new Set(cells.map(checksum)).size > 1).flat()
}

/** Says for each arm with failed cells how many failed, and why the first one did. */
export function failureWarnings({ groups }: Analysis): string[] {
  return groups.flatMap(({ label, arms }) =>
    arms.flatMap(({ name, failed, complete }) => {
      const [first] = failed
      const count = `${failed.length} of ${failed.length + complete.size}`
      return first
        ? `${name}${label && ` (${label})`} failed in ${count} runs. Seed ${first.seed}: ${first.reason}`
        : []
    }),
  )
}

/** Describes each way in which cells divided the data, as in "20 sites on 20 of 20 partitions". */
export function describeCoverage(records: readonly CellRecord[]): string {
  const ways = records.flatMap(record => {
    const { partitions, sites = [] } = record.data ?? {}
    const who = sites.length === 1 ? '1 site' : `${sites.length} sites`
    return partitions ? `${who} on ${heldPartitions(record)} of ${partitions} partitions` : []
  })
  return [...new Set(ways)].join('; ')
}

/** Says which examples the cells were scored on, as in "10,000 test images". It is empty for a script's cells. */
export function describeScored(records: readonly CellRecord[]): string {
  const sets = records.flatMap(({ scored, data }) => {
    const unit = data?.sites[0]?.classes ? 'image' : 'sequence'
    return scored
      ? `${scored.examples.toLocaleString('en')} ${scored.set} ${unit}${scored.examples === 1 ? '' : 's'}`
      : []
  })
  return new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(new Set(sets))
}

const heldPartitions = ({ data }: CellRecord): number => new Set(data?.sites.map(({ partition }) => partition)).size

const armsOf = (cells: readonly CellRecord[]): string =>
  new Intl.ListFormat('en-GB').format(new Set(cells.map(({ arm }) => arm)))

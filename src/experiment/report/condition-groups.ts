import type { CellRecord, Conditions } from '../cell-record.ts'

/** Cells under the same conditions. Arms are compared only within a group. */
interface ConditionGroup {
  /** The conditions in which the groups differ, "10% churn, 64 peers"; empty if there is but one group. */
  readonly label: string
  readonly conditions: Conditions
  /** The conditions of `label`. */
  readonly varying: Conditions
  readonly records: readonly CellRecord[]
}

export interface GroupedRecords {
  /** Conditions that all cells share. */
  readonly common: Conditions
  /** The names of the conditions that vary. */
  readonly varying: readonly string[]
  /** The groups, ordered by their conditions. */
  readonly groups: readonly ConditionGroup[]
}

const natural = new Intl.Collator('en', { numeric: true })

/**
 * Groups records by their conditions.
 * @param labels each condition's labels, in the order of the specification. Others follow in natural order.
 */
export function groupByConditions(
  records: readonly CellRecord[],
  labels: Readonly<Record<string, object>> = {},
): GroupedRecords {
  const names = [...new Set(records.flatMap(record => Object.keys(record.conditions)))].sort(natural.compare)
  const valuesOf = (name: string) => new Set(records.map(record => record.conditions[name]))
  const varying = names.filter(name => valuesOf(name).size > 1)
  const groups = Map.groupBy(records, ({ conditions }) => JSON.stringify(names.map(name => conditions[name] ?? null)))
  return {
    common: pick(records[0]?.conditions ?? {}, name => !varying.includes(name)),
    varying,
    groups: [...groups.entries()]
      .sort(([a, [one]], [b, [other]]) => {
        const places = [one!, other!].map(({ conditions }) =>
          names.map(name => placeOf(conditions[name], labels[name])),
        )
        return firstDifference(places[0]!, places[1]!) || natural.compare(a, b)
      })
      .map(([, group]) => {
        const { conditions } = group[0]!
        const own = pick(conditions, name => varying.includes(name))
        return { label: describeConditions(own), conditions, varying: own, records: group }
      }),
  }
}

function placeOf(label: string | number | undefined, labels: object = {}): number {
  const place = Object.keys(labels).indexOf(String(label))
  return place < 0 ? Number.MAX_SAFE_INTEGER : place
}

function firstDifference(a: readonly number[], b: readonly number[]): number {
  return a.map((value, i) => value - b[i]!).find(difference => difference !== 0) ?? 0
}

/** Describes conditions, as in "10% churn, 64 peers, links wan". */
export function describeConditions(conditions: Conditions, quote = (label: string): string => label): string {
  return Object.entries(conditions)
    .sort(([a], [b]) => natural.compare(a, b))
    .map(([name, value]) => describeCondition(name, value, quote))
    .join(', ')
}

/** Describes conditions where a sentence follows, as in `10% churn, case “equal peers”`. */
export const quoteConditions = (conditions: Conditions): string => describeConditions(conditions, label => `“${label}”`)

/** Describes a condition, as in "10% churn" or "one peer 5 times slower". */
export function describeCondition(
  name: string,
  value: string | number,
  quote = (label: string): string => label,
): string {
  return /^\d+(\.\d+)?%?(, |$)/.test(`${value}`) ? `${value} ${name}` : `${name} ${quote(`${value}`)}`
}

function pick(conditions: Conditions, wanted: (name: string) => boolean): Conditions {
  return Object.fromEntries(Object.entries(conditions).filter(([name]) => wanted(name)))
}

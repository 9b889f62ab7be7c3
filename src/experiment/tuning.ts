import { isMapping } from '../core/settings/merge.ts'
import type { CellRecord, Tuning } from './cell-record.ts'
import { finalScore, type Score } from './score.ts'

/** The first candidate with the best final score. One that failed, diverged or ended with different models wins only if all did. */
export function chooseCandidate(changes: readonly object[], records: readonly CellRecord[], score: Score): Tuning {
  const hasCommon = records.some(record => !record.differentModels && Number.isFinite(finalScore(record, score)))
  const values = records.map(record => (hasCommon && record.differentModels ? Number.NaN : finalScore(record, score)))
  const costs = values.map(value => (Number.isFinite(value) ? value * (score.better === 'lower' ? 1 : -1) : Infinity))
  return {
    by: score.name,
    chosen: costs.indexOf(Math.min(...costs)),
    candidates: values.map((value, i) => ({ changes: Object.fromEntries(dotted(changes[i]!)), value })),
  }
}

function dotted(mapping: object, prefix = ''): [string, unknown][] {
  return Object.entries(mapping).flatMap(([key, value]) =>
    isMapping(value) ? dotted(value, `${prefix}${key}.`) : [[prefix + key, value]],
  )
}

/** Describes a candidate's changes, as in "run.optimizer.learningRate=0.01". */
export function describeCandidate({ candidates, chosen }: Tuning, index: number = chosen): string {
  const changes = Object.entries(candidates[index]!.changes)
  return changes.map(([key, value]) => `${key}=${JSON.stringify(value)}`).join(' ') || 'no change'
}

/** Why better settings than the chosen ones may exist. */
export function tuningDoubts({ candidates, chosen }: Tuning): string[] {
  const { changes, value } = candidates[chosen]!
  if (!Number.isFinite(value)) return ['no candidate finished with a finite value, so the first was taken']
  if (candidates.every(other => other.value === value)) return ['all candidates tied, so the first was taken']
  return Object.keys(changes).flatMap(key => {
    // Variables of the environment may be numbers in quotes.
    const all = candidates.map(other => Number(String(other.changes[key])))
    const [own, tried] = [all[chosen]!, all.filter(Number.isFinite)]
    if (new Set(tried).size < 2 || own === 0) return []
    const edge = own === Math.max(...tried) ? 'largest' : own === Math.min(...tried) ? 'smallest' : undefined
    return edge ? [`${key}=${own} is the ${edge} value tried, so extend the grid`] : []
  })
}

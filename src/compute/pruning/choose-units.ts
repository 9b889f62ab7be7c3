import { type Branch, type BranchKind, branchKinds } from './branches.ts'
import type { RemainingUnits } from './prune-model.ts'

/** The number of units that are removed together. Quantized weights are in blocks of 32 inputs. */
const AT_ONCE: Readonly<Record<BranchKind, number>> = { heads: 1, inner: 32 }

/**
 * Returns the units that stay when pruning removes a share of all heads, and the same share of all feed-forward units.
 * The least important ones of all blocks go, but every block retains some.
 * @param importance the importance of each branch's units
 */
export function chooseUnits(
  branches: readonly Branch[],
  importance: readonly Float64Array[],
  share: number,
): RemainingUnits[] {
  const removed = new Map<Branch, Set<number>>()
  for (const kind of branchKinds) {
    const own = branches.flatMap((branch, i) => (branch.kind === kind ? [{ branch, scores: importance[i]! }] : []))
    const groups = own.flatMap(({ branch, scores }) => groupsOf(branch, scores)).sort((a, b) => a.score - b.score)
    let left = share * sum(own.map(({ branch }) => branch.units))
    for (const { branch, units } of groups) {
      if (left < units.length / 2) break
      for (const unit of units) removed.set(branch, (removed.get(branch) ?? new Set()).add(unit))
      left -= units.length
    }
  }
  return branches.map(branch => ({
    branch,
    units: Array.from({ length: branch.units }, (_, unit) => unit).filter(unit => !removed.get(branch)?.has(unit)),
  }))
}

/** Returns the largest share that can be removed while every block retains some heads and units. */
export function largestShare(branches: readonly Branch[]): number {
  const shares = branchKinds.map(kind => {
    const own = branches.filter(branch => branch.kind === kind)
    const removable = own.map(branch => atOnceOf(branch) * Math.floor((branch.units - 1) / atOnceOf(branch)))
    return sum(removable) / sum(own.map(({ units }) => units))
  })
  return Math.min(...shares)
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/** Returns how many of a branch's units are removed together, which is fewer in tiny models. */
const atOnceOf = ({ kind, units }: Branch): number => Math.min(AT_ONCE[kind], Math.max(1, Math.floor(units / 4)))

/**
 * Groups the units of a branch that may be removed, from the least important on. The most important are in no group.
 */
function groupsOf(branch: Branch, scores: Float64Array): { branch: Branch; units: number[]; score: number }[] {
  const atOnce = atOnceOf(branch)
  const ranked = Array.from(scores.keys()).sort((a, b) => scores[a]! - scores[b]!)
  const groups = []
  for (let from = 0; from + atOnce < ranked.length; from += atOnce) {
    const units = ranked.slice(from, from + atOnce)
    groups.push({ branch, units, score: sum(units.map(unit => scores[unit]!)) })
  }
  return groups
}

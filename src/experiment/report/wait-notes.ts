import type { CellSummary } from '../cell-record.ts'
import { formatPercent } from '../figure/format.ts'
import type { Analysis } from './analysis.ts'
import type { ArmResult } from './arm-result.ts'

/** Share of the time from which a wait is worth a sentence. */
const NOTABLE = 0.1

/** A sentence for each arm that waited much, with the cause, and for each whose runs or exchanges failed. */
export function waitNotes({ groups }: Analysis): string[] {
  return groups.flatMap(({ label, arms }) =>
    arms.flatMap(arm => {
      const note = whyFailed(arm) ?? whyWaited(arm)
      return note ? `${arm.name}${label && ` (${label})`} ${note}` : []
    }),
  )
}

function whyFailed({ complete, failed: [run], exchanges: { ok, failed } }: ArmResult): string | undefined {
  if (run && complete.size === 0) return `failed: ${run.reason}`
  const reasons = Object.keys(failed).filter(reason => !['no-partner', 'cancelled'].includes(reason))
  if (ok === 0 && reasons.length > 0) return `never averaged: its exchanges ended as ${reasons.join(', ')}.`
  const discarded = (failed['not-finite'] ?? 0) + (failed.invalid ?? 0)
  if (discarded === 0) return undefined
  return `discarded ${discarded} of ${ok + discarded} exchanges, which gave NaN, invalid or far too large values.`
}

function whyWaited({ complete }: ArmResult): string | undefined {
  const cells = [...complete.values()].flatMap(({ summary }) => summary.waited ?? [])
  const mean = (key: keyof NonNullable<CellSummary['waited']>): number =>
    cells.reduce((sum, cell) => sum + (cell[key] ?? Number.NaN), 0) / cells.length
  const [network, sites, transfer] = [mean('network'), mean('sites'), mean('transfer')]
  if (!(network + sites >= NOTABLE)) return undefined
  const shares = `waited ${formatPercent(network)} of the time for exchanges, and ${formatPercent(sites)} for other sites to catch up.`
  if (network < sites || Number.isNaN(transfer)) return shares
  const cause = transfer > network / 2 ? 'Bandwidth is the limit' : 'Round trips are the limit, not bandwidth'
  return `${shares} ${cause}: a site's traffic fills the slowest link for ${formatPercent(transfer)} of the time.`
}

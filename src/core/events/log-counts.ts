import * as z from 'zod'
import { sha256Of } from '../bytes/sha256.ts'

/**
 * Limits on the number of update logs under `sparse`, where each start of a site begins a log: how many a message may
 * name, how many a model lists one by one, and how many a site offers to others. No log is offered that another site
 * may have retired, because that site would add it again.
 */
export const LOGS = { readable: 2048, listed: 512, offered: 256 }

export const shortHash = z.string().regex(/^[0-9a-f]{16}$/)

export const countsByLog = z
  .record(shortHash, z.int().min(0))
  .refine(counts => Object.keys(counts).length <= LOGS.readable)

/**
 * Identifies the shared model of `sparse` by its starting point and the number of updates added from each log, the
 * latest log last.
 */
export const logCounts = z.object({
  base: shortHash,
  counts: countsByLog,
  retired: z.object({ logs: z.int().min(0), updates: z.int().min(0), digest: shortHash }).optional(),
  /** Whether the values only approximate those updates, because a link had time only for merged or rounded ones. */
  isInexact: z.boolean().optional(),
})

export type LogCounts = z.output<typeof logCounts>

/**
 * Folds all but the latest `listed` logs into a digest. The digest is an exclusive or, so sites need not agree on which
 * logs they retire, or when.
 */
export function retireLogs(held: LogCounts, listed: number): void {
  const entries = Object.entries(held.counts)
  for (const [log, count] of entries.slice(0, Math.max(0, entries.length - listed))) {
    delete held.counts[log]
    if (count === 0) continue
    const { logs = 0, updates = 0, digest = '0' } = held.retired ?? {}
    const mixed = BigInt(`0x${digest}`) ^ BigInt(`0x${sha256Of(`${log}:${count}`).slice(0, 16)}`)
    held.retired = { logs: logs + 1, updates: updates + count, digest: mixed.toString(16).padStart(16, '0') }
  }
}

/** A key that is equal for equal models, whichever logs they have retired. */
export function countsKey(held: LogCounts): string {
  const all = { ...held, counts: { ...held.counts } }
  retireLogs(all, 0)
  return `${all.base} ${all.retired?.digest}`
}

export const logsIn = ({ counts, retired }: LogCounts): number => Object.keys(counts).length + (retired?.logs ?? 0)

export const updatesIn = ({ counts, retired }: LogCounts): number =>
  Object.values(counts).reduce((sum, count) => sum + count, retired?.updates ?? 0)

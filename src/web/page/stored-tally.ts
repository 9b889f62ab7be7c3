import { recall, remember } from '../../browser/browser-memory.ts'
import type { RunDescription, Tally } from '../api/page-protocol.ts'

const FIELDS = ['steps', 'tokens', 'othersTokens', 'exchanges', 'trafficBytes', 'trainingBytes', 'trainingMs'] as const

/** Each of this browser's peers has one tally, which the next run replaces. */
const keyOf = ({ identity = 'peer' }: RunDescription): string => `murmuration-tally-${identity}`

/** Returns what this device has done for a run on earlier visits, or undefined if it has done nothing. */
export function storedTally(run: RunDescription): Tally | undefined {
  const stored = new URLSearchParams(recall(keyOf(run)))
  if (stored.get('run') !== run.id) return undefined
  return Object.fromEntries(FIELDS.map(name => [name, Number(stored.get(name)) || 0])) as Record<keyof Tally, number>
}

export function storeTally(run: RunDescription, tally: Tally): void {
  const fields = FIELDS.map(name => [name, String(tally[name])])
  remember(keyOf(run), new URLSearchParams([['run', run.id], ...fields]).toString())
}

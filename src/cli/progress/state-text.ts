import type { PeerSummary } from '../../run/records/summary.ts'
import { waitingShares } from '../../run/records/summary.ts'
import { formatPercent } from '../format.ts'
import { printable } from './line.ts'

/** A peer's state for people. Records and JSON keep `lingering`: the peer has finished, and waits for the others. */
export const stateText = (state: string): string => (state === 'lingering' ? 'waiting' : state)

/** "waiting for lab-b (62%)", while another site holds this one up. */
export function waitingText({ state, progress }: PeerSummary): string | undefined {
  const site = progress?.slowest
  if (!site || site.done >= 1 || (state !== 'training' && state !== 'lingering')) return undefined
  return `waiting for ${printable(site.name)} (${site.isAway ? 'away, at ' : ''}${Math.floor(100 * site.done)}%)`
}

/** "80% waiting for the network" and the same for sites, where that is 1% of the time or more. */
export function waitedTexts(summary: PeerSummary): string[] {
  const { sites = 0, network = 0 } = waitingShares(summary) ?? {}
  return Object.entries({ 'the network': network, sites }).flatMap(([cause, share]) =>
    share >= 0.01 ? `${formatPercent(share)} waiting for ${cause}` : [],
  )
}

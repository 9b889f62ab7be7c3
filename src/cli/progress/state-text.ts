import { type PeerSummary, waitingShares } from '../../run/records/summary.ts'
import { formatPercent, printable } from '../format.ts'

/**
 * Returns a peer's state as people read it. Records and JSON say `lingering` for a peer that has finished and waits for
 * the others.
 */
export const stateText = (state: string): string => (state === 'lingering' ? 'waiting' : state)

/** Names the site that holds this one up, if any, such as "waiting for lab-b (62%)". */
export function waitingText({ state, progress }: PeerSummary): string | undefined {
  const site = progress?.slowest
  if (!site || site.done >= 1 || (state !== 'training' && state !== 'lingering')) return undefined
  return `waiting for ${printable(site.name)} (${site.isAway ? 'away, at ' : ''}${Math.floor(100 * site.done)}%)`
}

/**
 * Returns texts such as "80% waiting for the network", and likewise for sites, for shares of 1% of the time or more.
 */
export function waitedTexts(summary: PeerSummary): string[] {
  const { sites = 0, network = 0 } = waitingShares(summary) ?? {}
  return Object.entries({ 'the network': network, sites }).flatMap(([cause, share]) =>
    share >= 0.01 ? `${formatPercent(share)} waiting for ${cause}` : [],
  )
}

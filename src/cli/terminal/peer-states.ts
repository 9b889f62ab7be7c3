import type { Health } from '../../dashboard/api/health.ts'
import { type PeerSummary, waitingShares } from '../../run/records/summary.ts'
import { formatMoment, formatPercent, printable } from '../../tasks/format.ts'
import { type Span, type Style, span } from './line.ts'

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

const STYLES: Readonly<Record<Health['level'], Style>> = {
  waiting: 'accent',
  healthy: 'good',
  warning: 'bad',
  critical: 'bad',
  finished: 'good',
  stopped: 'strong',
}

/** Formats the one-sentence verdict on a swarm's health, with its time in the reader's time zone. */
export function healthLine({ level, sentence, since }: Health, now: number): Span[] {
  return [span(since === null ? sentence : sentence.replace('{since}', formatMoment(since, now)), STYLES[level])]
}

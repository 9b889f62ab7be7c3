import type { ExchangeEvent, Recorded } from '../../core/events/telemetry.ts'
import type { FeedEntry } from '../api/feed.ts'
import type { Heartbeat, Observation } from './observation.ts'
import { isRestart, type PeerRecord } from './peer-record.ts'

/** Ordinary refusals, such as by a peer that is busy or leaving. */
const ORDINARY: ReadonlySet<ExchangeEvent['outcome']> = new Set(['ok', 'busy', 'cancelled', 'no-partner'])

/**
 * Returns the feed's line for an observation, or undefined for one that only changes totals.
 * @param before its author's record before this observation
 */
export function feedEntry(
  observation: Observation,
  before: PeerRecord | undefined,
  nameOf: (peer: string) => string,
): FeedEntry | undefined {
  const line = observation.type === 'heartbeat' ? changeOf(observation, before) : lineOf(observation, nameOf)
  if (!line) return undefined
  const { by, time } = observation
  const count = (before?.observations ?? 0) + 1
  return { id: `${by}:${count}`, time, peer: by, level: 'info', ...line, text: shortened(line.text) }
}

type Line = Pick<FeedEntry, 'kind' | 'text'> & { level?: FeedEntry['level'] }

/** Says what a heartbeat tells of a peer whose own records are not read. */
function changeOf(heartbeat: Heartbeat, before: PeerRecord | undefined): Line | undefined {
  const { state, step } = heartbeat.status
  if (before?.summary) return undefined
  if (!before?.heartbeat?.direct) return { kind: 'membership', text: `first heard: ${state}` }
  if (isRestart(before, heartbeat)) return { kind: 'membership', text: `started again: ${state}` }
  return state === before.heartbeat.status.state ? undefined : { kind: 'state', text: `${state} at step ${step}` }
}

function lineOf(event: Recorded, nameOf: (peer: string) => string): Line | undefined {
  switch (event.type) {
    case 'membership': {
      const lost = event.change === 'lost'
      const what = lost ? `lost ${nameOf(event.peer)}` : `${nameOf(event.peer)} ${event.change}`
      return { kind: 'membership', text: `${what}, ${event.live} live`, level: lost ? 'warning' : 'info' }
    }
    case 'state':
      // Progress is shown beside the peer.
      if (event.fraction !== undefined && event.fraction > 0) return undefined
      return { kind: 'state', text: event.detail ? `${event.state}: ${event.detail}` : event.state }
    case 'incident':
      return { kind: 'state', text: `${event.kind} at step ${event.step}` }
    case 'checkpoint':
      return { kind: 'checkpoint', text: `checkpoint of step ${event.step}` }
    case 'evaluation': {
      // A trainer that validates without a loss names its criterion first.
      const [name, value] = (!Number.isFinite(event.loss) && Object.entries(event.metrics)[0]) || ['loss', event.loss]
      return { kind: 'evaluation', text: `validation ${name} ${value.toFixed(4)} at step ${event.step}` }
    }
    case 'warning':
      return { kind: 'warning', text: event.message, level: 'warning' }
    case 'exchange': {
      if (ORDINARY.has(event.outcome) || event.role === 'responder') return undefined
      return { kind: 'exchange', text: `exchange with ${nameOf(event.partner)}: ${event.outcome}`, level: 'warning' }
    }
    default:
      return undefined
  }
}

/** Cuts a text that another peer wrote to a bounded length. */
export function shortened(text: string): string {
  return text.length <= LONGEST ? text : `${text.slice(0, LONGEST)}…`
}

const LONGEST = 500

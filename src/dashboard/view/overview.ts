import prettyMilliseconds from 'pretty-ms'
import { areMany, quartilesOf } from '../../core/mesh/spread.ts'
import type { PeerState, SwarmState } from '../api/state.ts'
import { type Swarm, usualInterval } from '../timeline/swarm-record.ts'
import { distributionsOf, type Sample } from './distributions.ts'
import { partnersOf, topologyText } from './topology.ts'

/** Heartbeats that have grown further apart than this, in milliseconds, show a large swarm before its peers were heard. */
const SMALL_SWARM_INTERVAL_MS = 6000
/** The factor by which a heartbeat may come late: up to a tenth. */
const JITTER = 1.1

const duration = (ms: number): string => prettyMilliseconds(1000 * Math.max(1, Math.ceil(ms / 1000)), { unitCount: 2 })

/** Returns the overview of a large swarm, and nothing for a small one. @param states the peers, in any order */
export function overviewOf(
  swarm: Swarm,
  states: readonly PeerState[],
  at: number,
  timeoutMs: number,
): Pick<SwarmState, 'overview'> {
  const { live, left, lost } = Object.groupBy(states, ({ presence }) => presence)
  const intervalMs = usualInterval(swarm, at)
  const areRare = intervalMs > Math.max(timeoutMs, SMALL_SWARM_INTERVAL_MS)
  if (!areMany(states.length) && !areRare) return {}

  const peers = (live ?? left ?? lost ?? []).toSorted((a, b) => (a.id < b.id ? -1 : 1))
  // The graph is that of the whole run: it does not fall apart when peers finish.
  const all = states.toSorted((a, b) => (a.id < b.id ? -1 : 1))
  const partners = partnersOf(swarm, all)
  const samples = peers.flatMap((peer): Sample[] => {
    const { summary, heartbeat } = swarm.peers.get(peer.id) ?? {}
    if (summary) return [{ peer, time: at, partners: partners.get(peer.id)!.length }]
    if (!heartbeat) return []
    const isFinal = ['lingering', 'leaving'].includes(heartbeat.status.state)
    return [{ peer, time: isFinal ? at : heartbeat.time, partners: null }]
  })
  const observedMs = at - Math.min(...Array.from(swarm.peers.values(), ({ firstTime }) => firstTime))
  const listenMs = areRare && observedMs < JITTER * intervalMs ? Math.round(JITTER * intervalMs) : null
  const caveats = [
    listenMs !== null &&
      `Partial view: ${states.length} heard in ${duration(observedMs)}; hearing all peers takes up to ${duration(listenMs)}.`,
    ageText(samples, at),
    edgesText(states, intervalMs),
  ].filter(line => typeof line === 'string')
  return {
    overview: { distributions: distributionsOf(samples), topology: topologyText(partners, all), caveats, listenMs },
  }
}

function ageText(samples: readonly Sample[], at: number): string | undefined {
  const [, , median, , oldest] = quartilesOf(samples.map(({ time }) => at - time))
  return oldest > 0 ? `Peers' figures are up to ${duration(oldest)} old (median ${duration(median)}).` : undefined
}

function edgesText(states: readonly PeerState[], intervalMs: number): string | undefined {
  const recorded = states.filter(({ known }) => known === 'events')
  if (recorded.length === states.length) return undefined
  if (intervalMs > 0 || recorded.length === 0)
    return 'Heartbeats report only a sample of the pairs, exchanges and bytes.'
  const whose = recorded.length === 1 ? recorded[0]!.name : `${recorded.length} peers`
  return `Only the pairs, exchanges and bytes of ${whose} are in these records.`
}

import prettyMilliseconds from 'pretty-ms'
import { areMany, quartilesOf } from '../../core/mesh/spread.ts'
import { namesText } from '../../run/records/result-text.ts'
import type { PeerState, SwarmState } from '../api/state.ts'
import { hasSucceeded } from '../timeline/edge-record.ts'
import { type Swarm, usualInterval } from '../timeline/swarm-record.ts'
import { distributionsOf, type Sample } from './distributions.ts'

type Partners = ReadonlyMap<string, readonly string[]>

/** Maps each of these peers to the others among them with which it has exchanged. */
function partnersOf({ edges }: Swarm, peers: readonly PeerState[]): Partners {
  const partners = new Map<string, string[]>(peers.map(({ id }) => [id, []]))
  for (const edge of edges.values()) {
    const [ofA, ofB] = [partners.get(edge.a), partners.get(edge.b)]
    if (!ofA || !ofB || !hasSucceeded(edge)) continue
    ofA.push(edge.b)
    ofB.push(edge.a)
  }
  return partners
}

/** Describes the graph of exchanges in a sentence. Only the records of all peers can show that it is split. */
function topologyText(partners: Partners, peers: readonly PeerState[]): string {
  const linked = [...partners.values()].filter(({ length }) => length > 0)
  const count = linked.reduce((sum, { length }) => sum + length, 0) / 2
  if (count === 0) return 'No exchange between two peers seen.'
  const pairs = `${count} ${count === 1 ? 'pair' : 'pairs'}`
  const [largest, ...others] = groupsOf(partners)
  const isWhole = peers.every(({ known }) => known === 'events')
  if (others.length === 0) return `${pairs}${isWhole ? '' : ' seen so far'} connect all ${peers.length} peers.`
  if (!isWhole) return `${pairs} seen so far, among ${linked.length} of ${peers.length} peers.`
  const outside = namesText(peers.filter(({ id }) => !largest!.has(id)))
  return `${pairs} in ${1 + others.length} separate groups. Outside the largest: ${outside}.`
}

/** The connected components, the largest first. */
function groupsOf(partners: Partners): Set<string>[] {
  const left = new Set(partners.keys())
  const groups: Set<string>[] = []
  for (const first of left) {
    const group = new Set([first])
    for (const peer of group) {
      left.delete(peer)
      for (const partner of partners.get(peer)!) group.add(partner)
    }
    groups.push(group)
  }
  return groups.sort((a, b) => b.size - a.size)
}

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

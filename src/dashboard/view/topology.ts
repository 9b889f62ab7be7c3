import { namesText } from '../../run/records/result-text.ts'
import type { PeerState } from '../api/state.ts'
import { hasSucceeded } from '../timeline/edge-record.ts'
import type { Swarm } from '../timeline/swarm-record.ts'

type Partners = ReadonlyMap<string, readonly string[]>

/** Maps each of these peers to the others among them with which it has exchanged. */
export function partnersOf({ edges }: Swarm, peers: readonly PeerState[]): Partners {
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
export function topologyText(partners: Partners, peers: readonly PeerState[]): string {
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

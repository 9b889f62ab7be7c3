import { percent } from '../../browser/format.ts'
import { median } from '../../core/math/median.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import type { PeerState, Totals } from '../api/state.ts'
import type { PeerRecord } from '../timeline/peer-record.ts'
import type { Swarm } from '../timeline/swarm-record.ts'

/** A peer with at least this share of the others' median speed is not called slow. */
const SIMILAR = 0.75

type Found = Pick<Totals, 'slowest'>

/** Finds the peer that holds the others up, whatever the order of the states. Pure. */
export function slowestPeer(swarm: Swarm, states: readonly PeerState[]): Found {
  const peers = states.toSorted((a, b) => (a.id < b.id ? -1 : 1))
  if (peers.some(({ shards }) => splitIndexOf(shards[0] ?? '') !== undefined)) return busiest(peers)
  const paces = states.flatMap(
    ({ id, sites }) => (sites?.slowest && swarm.peers.get(id)?.summary?.progress?.slowest) || [],
  )
  const votes = Map.groupBy(paces, ({ peer }) => peer)
  const [awaited] = peers
    .filter(({ id }) => votes.has(id))
    .sort((a, b) => votes.get(b.id)!.length - votes.get(a.id)!.length)
  if (awaited) return found(awaited, 'sets the pace')
  const hasRecords = peers.every(({ known }) => known === 'events')
  const [last, ...others] = peers
    .map(peer => ({
      peer,
      speed: hasRecords ? computingSpeed(swarm.peers.get(peer.id), peer) : (peer.tokensPerSecond ?? 0),
    }))
    .filter(({ speed }) => speed > 0)
    .sort((a, b) => a.speed - b.speed)
  if (!last || others.length === 0) return {}
  const share = last.speed / median(others.map(({ speed }) => speed))
  return share < SIMILAR ? found(last.peer, `${percent(share)} as fast`) : { slowest: null }
}

const found = ({ id, name }: PeerState, reason: string): Found => ({ slowest: { id, name, reason } })

/** Finds the host that waits least, which is the bottleneck, because all stages or slices pass the same batches on. */
function busiest(peers: readonly PeerState[]): Found {
  if (peers.length < 2 || peers.some(({ trainingShare }) => trainingShare === null)) return {}
  const peer = peers.reduce((a, b) => (b.trainingShare! > a.trainingShare! ? b : a))
  return found(peer, `${percent(peer.trainingShare)} busy`)
}

/**
 * Returns a peer's speed without its waits, because peers that wait for a slow one make no more steps than it does. The
 * speed is 0 during warm-up.
 */
function computingSpeed(record: PeerRecord | undefined, { presence }: PeerState): number {
  const pace = record?.summary?.pace
  if (!pace?.stepMs || !record?.recentStepMs) return 0
  // A user's own loop need not count its data.
  const perStep = pace.tokensPerStep || 1
  return presence === 'live' ? perStep / record.recentStepMs : (pace.tokens || pace.steps) / pace.stepMs
}

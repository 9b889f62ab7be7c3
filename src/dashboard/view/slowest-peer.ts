import { percent } from '../../browser/format.ts'
import { median } from '../../core/math/median.ts'
import { holdUpOf, holdUpRemedy, holdUpText, SIMILAR_SPEED } from '../../core/mesh/hold-up.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import type { PeerState, Totals } from '../api/state.ts'
import type { ViewContext } from './peer-state.ts'

type Found = Pick<Totals, 'slowest' | 'holdUp'>

/** Finds what holds the peers up, and the slowest of them, whatever the order of the states. Pure. */
export function slowestPeer(states: readonly PeerState[], { algorithm, isSecure }: ViewContext): Found {
  const peers = states.toSorted((a, b) => (a.id < b.id ? -1 : 1))
  // A later stage or slice only follows the sites. A site without an account counts only during its first step.
  const sites = peers.filter(
    ({ updates, account, state, presence }) =>
      updates === undefined && state !== 'paused' && (account || (presence === 'live' && state === 'training')),
  )
  const holdUp = holdUpOf(sites)
  const told = holdUp && {
    holdUp: { ...holdUp, text: holdUpText(holdUp), remedy: holdUpRemedy(holdUp, algorithm, isSecure) },
  }
  if (holdUp?.site) return { ...told, ...found(holdUp.site, holdUp.cause === 'link' ? 'its link' : 'its processor') }
  const isSplit = peers.some(({ shards }) => splitIndexOf(shards[0] ?? '') !== undefined)
  return { ...told, ...(holdUp?.isSevere ? { slowest: null } : isSplit ? busiest(peers) : slowest(peers)) }
}

const found = ({ id, name }: Pick<PeerState, 'id' | 'name'>, reason: string): Found => ({
  slowest: { id, name, reason },
})

/** Finds the host that waits least, which is the bottleneck, because all stages or slices pass the same batches on. */
function busiest(peers: readonly PeerState[]): Found {
  if (peers.length < 2 || peers.some(({ trainingShare }) => trainingShare === null)) return {}
  const peer = peers.reduce((a, b) => (b.trainingShare! > a.trainingShare! ? b : a))
  return found(peer, `${percent(peer.trainingShare)} busy`)
}

/** Finds a peer that computes much more slowly than the others, where nobody waits for it. */
function slowest(peers: readonly PeerState[]): Found {
  const hasAccounts = peers.every(({ account, known }) => account || known === 'events')
  const [last, ...others] = peers
    .map(peer => ({ peer, speed: (hasAccounts ? peer.account?.speed : peer.tokensPerSecond) ?? 0 }))
    .filter(({ speed }) => speed > 0)
    .sort((a, b) => a.speed - b.speed)
  if (!last || others.length === 0) return {}
  const share = last.speed / median(others.map(({ speed }) => speed))
  return share < SIMILAR_SPEED ? found(last.peer, `${percent(share)} as fast`) : { slowest: null }
}

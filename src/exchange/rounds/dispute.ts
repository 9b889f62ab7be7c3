import type { PeerId } from '../../network/transport.ts'

/**
 * One peer says that another one holds it up in an averaging round. Nobody else can tell which of the two is to blame.
 */
export interface Dispute {
  accuser: PeerId
  accused: PeerId
  round: number
  /** Messages that the accuser had sent and received in this round. */
  done: number
}

/**
 * Selects the disputes that no other one explains. A peer that waits for a third one since an earlier message holds up
 * others through no fault of its own. A liar that says so too is in a dispute with that third peer.
 */
export function unexplained<D extends Dispute>(disputes: readonly D[]): readonly D[] {
  return disputes.filter(
    dispute => !disputes.some(other => other.accuser === dispute.accused && isEarlier(other, dispute)),
  )
}

function isEarlier(a: Dispute, b: Dispute): boolean {
  return a.round < b.round || (a.round === b.round && a.done < b.done)
}

/**
 * Chooses the peers to do without, so that no two in a dispute are left: first whoever is in dispute with the most
 * others, and otherwise the accused. All who know the same disputes choose alike. A liar can put out one honest peer,
 * but not a second one, since it is then in two disputes itself.
 */
export function leftOut(disputes: readonly Dispute[]): ReadonlySet<PeerId> {
  const out = new Set<PeerId>()
  for (let open = disputes; open.length > 0; ) {
    const worst = mostDisputed(open)
    out.add(worst)
    open = open.filter(({ accuser, accused }) => accuser !== worst && accused !== worst)
  }
  return out
}

function mostDisputed(disputes: readonly Dispute[]): PeerId {
  const peers = new Set(disputes.flatMap(({ accuser, accused }) => [accuser, accused]))
  const ranks = [...peers].map(peer => {
    const accusers = disputes.flatMap(({ accuser, accused }) => (accused === peer ? accuser : []))
    const accused = disputes.flatMap(dispute => (dispute.accuser === peer ? dispute.accused : []))
    return { peer, opponents: new Set([...accusers, ...accused]).size, accusers: accusers.length }
  })
  // Two that accuse each other go in turns.
  const lastFirst = disputes[0]!.round % 2 === 0 ? 1 : -1
  ranks.sort(
    (a, b) => b.opponents - a.opponents || b.accusers - a.accusers || (a.peer < b.peer ? lastFirst : -lastFirst),
  )
  return ranks[0]!.peer
}

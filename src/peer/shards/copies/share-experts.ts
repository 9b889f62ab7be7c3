import type { PeerId } from '../../../network/transport.ts'

/** A peer and the experts that it trains. */
export interface ExpertTrainer {
  peer: PeerId
  experts: readonly string[]
}

interface Orphan {
  expert: string
  /** Milliseconds for which nobody has trained it. */
  silence: number
}

/**
 * The experts that a peer should train next: at most one more or one less than now.
 * - It takes on one that nobody trains: the peer with the fewest experts after one timeout, the next one after two, and so on. There is
 *   no vote. Two peers that take on the same expert average it.
 * - It gives up one that a peer before it trains too: one with fewer experts, or of two alike the first by id. The first of those that
 *   train an expert keeps it.
 * - Else it takes on one of a peer that alone trains at least two more, which then gives it up.
 * @param timeout milliseconds
 * @param kept experts that its user has chosen: it never gives them up, and adds only those that nobody trains
 */
export function shareExperts(
  own: ExpertTrainer,
  others: readonly ExpertTrainer[],
  { orphans, timeout, pinned }: { orphans: readonly Orphan[]; timeout: number; pinned: readonly string[] },
): readonly string[] {
  const isBefore = ({ peer, experts }: ExpertTrainer) =>
    experts.length < own.experts.length || (experts.length === own.experts.length && peer < own.peer)
  const rank = 1 + others.filter(isBefore).length
  const orphan = orphans.find(({ silence }) => silence >= rank * timeout)
  if (orphan) return [...own.experts, orphan.expert]
  const isElsewhere = (expert: string) => others.some(other => isBefore(other) && other.experts.includes(expert))
  const spare = own.experts.find(expert => !pinned.includes(expert) && isElsewhere(expert))
  if (spare !== undefined && own.experts.length > 1) return own.experts.filter(expert => expert !== spare)
  const most = mostTrainedAlone([own, ...others])
  if (pinned.length > 0 || most.length < own.experts.length + 2) return own.experts
  // By rank, so that peers which decide at the same time take different ones.
  return [...own.experts, most[(rank - 1) % most.length]!]
}

/** The experts that one peer trains and no other, of the peer that has most such experts. */
function mostTrainedAlone(all: readonly ExpertTrainer[]): readonly string[] {
  const trainers = Map.groupBy(
    all.flatMap(({ experts }) => experts),
    expert => expert,
  )
  const alone = all.map(({ experts }) => experts.filter(expert => trainers.get(expert)!.length === 1))
  return alone.reduce((most, each) => (each.length > most.length ? each : most))
}

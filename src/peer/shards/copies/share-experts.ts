import type { PeerId } from '../../../network/transport.ts'

/** A peer and the experts that it trains. */
export interface ExpertTrainer {
  peer: PeerId
  experts: readonly string[]
}

interface Orphan {
  expert: string
  /** The milliseconds for which nobody has trained the expert. */
  silence: number
}

/**
 * Returns the experts that a peer should train next: at most one more or one fewer than it does. Each peer decides for
 * itself, without a vote. Peers rank by their number of experts, the fewest first, and then by id.
 * - The peer takes on an expert that nobody trains: the first peer after one timeout, the next after two, and so on.
 * Two peers that take on the same expert average it.
 * - It gives up an expert that a peer ranked before it trains too, so the first of an expert's trainers retains it.
 * - Otherwise it takes on an expert from a peer that alone trains at least two more, which then gives that up.
 *
 * `timeout` is in milliseconds. `pinned` are the experts that the peer's user has chosen: the peer never gives those
 * up, and adds only experts that nobody trains.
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
  // The rank picks the expert, so that peers which decide at the same time take different ones.
  return [...own.experts, most[(rank - 1) % most.length]!]
}

/** Finds the peer with the most experts that no other peer trains, and returns those experts. */
function mostTrainedAlone(all: readonly ExpertTrainer[]): readonly string[] {
  const trainers = Map.groupBy(
    all.flatMap(({ experts }) => experts),
    expert => expert,
  )
  const alone = all.map(({ experts }) => experts.filter(expert => trainers.get(expert)!.length === 1))
  return alone.reduce((most, each) => (each.length > most.length ? each : most))
}

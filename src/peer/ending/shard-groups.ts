import { isExpert } from '../../core/expert-layout.ts'
import type { Shard } from '../../core/layout.ts'
import { MAX_SHARDS } from '../../core/layout.ts'
import type { Membership } from '../../network/membership/membership.ts'
import { sameItems } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'

/** Shards that the same peers host, which average them together at the end. */
export interface ShardGroup {
  name: string
  shards: readonly Shard[]
  /** Whether its mean is worth nothing without that of the other groups. */
  isPiece?: boolean
  /** Its other members that are live and have finished the run. */
  finished(): PeerId[]
}

/** A peer's shards by their hosts: of a model with experts, the trunk and each hosted expert. */
export function shardGroupsOf(shards: readonly Shard[], membership: Pick<Membership, 'peers'>): ShardGroup[] {
  const finished = (hosts: (theirs: readonly string[]) => boolean) => () =>
    membership
      .peers()
      .filter(({ state, shards: theirs }) => state === 'lingering' && hosts(theirs))
      .map(({ peer }) => peer)
  const names = shards.map(({ name }) => name)
  const experts = shards.filter(({ name }) => isExpert(name))
  if (experts.length === 0) return [{ name: 'all', shards, finished: finished(theirs => sameItems(theirs, names)) }]
  const trunk = shards.filter(shard => !experts.includes(shard))
  return [
    { name: 'trunk', shards: trunk, finished: finished(theirs => trunk.every(({ name }) => theirs.includes(name))) },
    ...experts.map(shard => ({
      name: shard.name,
      shards: [shard],
      finished: finished(theirs => theirs.includes(shard.name)),
    })),
  ]
}

/** Beyond `MAX_SHARDS` times their usual length shards grow, and a piece has fewer. */
const PIECE = { shards: 8, values: 2 ** 25 }

export const shardsPerPiece = (shards: readonly Shard[]): number =>
  shards.length < MAX_SHARDS ? PIECE.shards : Math.min(PIECE.shards, Math.ceil(PIECE.values / shards[0]!.length))

/** The final mean needs several copies of what it averages, so a large model goes piece by piece. */
export function inPieces(group: ShardGroup): ShardGroup[] {
  const pieces = Map.groupBy(group.shards, (_, i) => Math.floor(i / shardsPerPiece(group.shards)))
  return [...pieces].map(([i, shards]) => ({ ...group, name: `${group.name}-${i}`, shards, isPiece: true }))
}

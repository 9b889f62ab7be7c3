import { MAX_SHARDS, type Shard } from '../../core/model/layout.ts'
import { isExpert } from '../../core/model/shard-layout.ts'
import type { Membership } from '../../network/membership/membership.ts'
import { sameItems } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'

/** Shards that the same peers host, which average them together at the end. */
export interface ShardGroup {
  name: string
  shards: readonly Shard[]
  /** Whether the group is one piece of a large model, whose mean is worth nothing without that of the other pieces. */
  isPiece?: boolean
  /** The group's other members that are live and have finished the run. */
  finished(): PeerId[]
}

/**
 * Groups a peer's shards by their hosts. A model with experts has a group for the trunk, and one for each hosted
 * expert.
 */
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

/**
 * The size of a piece of the final mean. Once a model has `MAX_SHARDS` shards, they grow, and a piece has only as many
 * as hold about `values`.
 */
const PIECE = { shards: 8, values: 2 ** 25 }

export const shardsPerPiece = (shards: readonly Shard[]): number =>
  shards.length < MAX_SHARDS ? PIECE.shards : Math.min(PIECE.shards, Math.ceil(PIECE.values / shards[0]!.length))

/**
 * Cuts a group into pieces. The final mean needs several copies of what it averages, so a large model goes piece by
 * piece.
 */
export function inPieces(group: ShardGroup): ShardGroup[] {
  const pieces = Map.groupBy(group.shards, (_, i) => Math.floor(i / shardsPerPiece(group.shards)))
  return [...pieces].map(([i, shards]) => ({ ...group, name: `${group.name}-${i}`, shards, isPiece: true }))
}

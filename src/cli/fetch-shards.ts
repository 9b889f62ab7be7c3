import type { FetchShards } from '../run/checkpoint/shard-source.ts'

/**
 * Fetches the shards that a checkpoint lacks from a swarm, without joining it. libp2p is imported only then, because
 * most commands that use a checkpoint do without it.
 */
export const fetchShards: FetchShards = async (invitation, wanted, signal) => {
  const [{ visit }, swarm] = await Promise.all([
    import('../peer/observe.ts'),
    import('../peer/starting/joining/fetch-shards.ts'),
  ])
  await swarm.fetchShards(visit, invitation, wanted, signal)
}

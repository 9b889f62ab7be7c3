import type { FetchShards } from '../run/checkpoint/shard-source.ts'

/** Reaches a swarm without joining it. Loads libp2p, which most commands that use a checkpoint do without. */
export const fetchShards: FetchShards = async (invitation, wanted, signal) => {
  const [{ visit }, swarm] = await Promise.all([
    import('../peer/observe.ts'),
    import('../peer/starting/joining/fetch-shards.ts'),
  ])
  await swarm.fetchShards(visit, invitation, wanted, signal)
}

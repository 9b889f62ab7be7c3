import * as z from 'zod'
import { MAX_SHARDS } from '../../core/model/layout.ts'
import { modelHash, namedSite, shardName } from '../records/report-schema.ts'

const count = z.int().min(0)

/** Which values of a stage, slice or expert somebody has. A reset begins a new version, whose steps count from 0. */
const shardState = z.object({ version: count, steps: count })

/** The newest state that a peer has heard of, whether or not anybody still has it. */
const knownShard = shardState.extend({
  name: shardName,
  host: namedSite.optional(),
  /** The number of the organizer's reset orders that a host has outlived. These permit no further reset. */
  orders: count,
})

/**
 * What a peer of a split model adds to its site report: the newest state it knows of each shard, and the one it holds.
 */
export const shardClaims = z.array(knownShard.extend({ held: shardState.optional() })).max(MAX_SHARDS)

/** The name of the model that a split run began with, as a candidate for the best one. Later ones are named by a hash. */
export const START_CANDIDATE = 'start'

/** A host's values of a shard in best/: the candidate that they belong to, and the host's step when it copied them. */
const bestShard = z.object({ candidate: z.string().min(1).max(64), step: count, hash: modelHash })

/** The shards that a peer ends with. `trial` is how far the peer has come in measuring the best model at the end. */
export const finalShards = z
  .array(
    shardState.extend({
      name: shardName,
      hash: modelHash,
      best: bestShard.optional(),
      trial: z.enum(['loaded', 'scored', 'declined']).optional(),
      isCopy: z.boolean().optional(),
    }),
  )
  .max(MAX_SHARDS)

/** What a checkpoint stores about a split model. A `lead` is the steps by which a shard is ahead of its host's step. */
export const savedShards = z.object({
  known: z.array(knownShard),
  proven: z.array(shardName).optional(),
  own: z.record(z.string(), z.object({ version: count, lead: count })),
  trunkLead: count,
})

export type ShardState = z.output<typeof shardState>
export type KnownShard = z.output<typeof knownShard>
export type ShardClaims = z.output<typeof shardClaims>
export type BestShard = z.output<typeof bestShard>
export type FinalShard = z.output<typeof finalShards>[number]
export type SavedShards = z.output<typeof savedShards>

export const newestFirst = (a: ShardState, b: ShardState): number => b.version - a.version || b.steps - a.steps

/** The number of steps that a copy may lack in any case. */
const FEW_STEPS = 20

/** The number of steps that a peer may have missed, and still average. */
export const MISSED_STEPS = 100

/**
 * Whether training may go on from this copy of a shard. A copy that lacks most of the training would be a reset in all
 * but name.
 */
export const standsIn = (copy: ShardState, part: ShardState): boolean =>
  copy.version > part.version ||
  (copy.version === part.version && part.steps - copy.steps <= Math.max(FEW_STEPS, copy.steps))

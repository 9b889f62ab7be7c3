import type { ParameterLayout } from '../../core/model/layout.ts'
import type { Invitation } from '../access/invitation.ts'

export interface WantedShards {
  run: string
  /** The layout of `into`, with only the shards to fetch as its `shards`. */
  layout: ParameterLayout
  /** The whole vector; only these shards are written. */
  into: Float32Array
}

/** Gets the shards that a checkpoint lacks from a running swarm. The caller supplies it, as a stored run knows no network. */
export type FetchShards = (invitation: Invitation, wanted: WantedShards, signal: AbortSignal) => Promise<void>

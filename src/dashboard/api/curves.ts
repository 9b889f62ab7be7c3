/**
 * `GET /api/curves`: the whole run as at most 512 time buckets in which something was recorded. All lists are as long as `times`; null
 * where a bucket has nothing. Two empty buckets mark the beginning and the end of a pause in which no peer was live.
 */
export interface Curves {
  /** Beginnings of the buckets, ascending. */
  times: readonly number[]
  /** The length of each bucket, in milliseconds. It doubles when the run outgrows the buckets, and never shrinks. */
  bucketMs: number
  /**
   * The most local steps that a peer had finished by each bucket; the next field has the tokens of all peers. Both
   * serve as horizontal axes, and never fall.
   */
  steps: readonly number[]
  tokens: readonly number[]
  swarm: Readonly<Record<CurveName, Series>>
  /** The bytes that all peers have sent; null if the records lack some pairs. */
  bytesSent: number | null
  /** The task's own metrics by name, the most telling first, as means over each bucket's evaluations; absent if there are none. */
  metrics?: readonly { name: string; values: Series }[]
  /** Least and greatest loss of any peer in each bucket: the band that a thousand peers make. */
  lossRange: { least: Series; greatest: Series }
  /** Training loss of each peer, of at most 64: those first seen. */
  peers: readonly { id: string; loss: Series }[]
  /** Restarts, partitions, loss spikes and rollbacks; absent if there were none. */
  incidents?: readonly IncidentMark[]
}

export interface IncidentMark {
  kind: 'restart' | 'partition' | 'spike' | 'rollback'
  time: number
}

export type Series = readonly (number | null)[]

export type CurveName =
  /** Mean over the bucket's steps, nats per token. */
  | 'loss'
  /** Mean over the bucket's evaluations, nats per token. */
  | 'validationLoss'
  /** The swarm's speed. Null for the last buckets, as long as a step in them may be under way. */
  | 'tokensPerSecond'
  /** The consensus distance as in `Totals`, over the bucket's exchanges. */
  | 'consensusDistance'
  /** Share of the bucket's exchanges that succeeded, in [0, 1]. */
  | 'exchangeSuccess'
  /** Mean over the bucket's exchanges, local steps. */
  | 'staleness'
  /** Mean over the bucket's exchanges, milliseconds. */
  | 'roundTripMs'
  /** All bytes sent up to the bucket's end, per token trained on by then. */
  | 'bytesPerToken'
  /** The share of the time that went into steps, in [0, 1]. */
  | 'trainingShare'
  /** Peers with a record or heartbeat in the bucket or in the 10 s before; in a large swarm, within the time between two heartbeats. */
  | 'peers'

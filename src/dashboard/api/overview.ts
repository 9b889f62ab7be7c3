/** A swarm of more than 17 peers at a glance. It covers the live peers, and at the end those that left. */
export interface Overview {
  /** A distribution for each measure that at least two peers have. */
  distributions: readonly Distribution[]
  /** The graph of exchanges in a sentence. */
  topology: string
  /** Sentences on how old and how partial the view is; empty with the records of all peers. */
  caveats: readonly string[]
  /** Milliseconds to observe in all before each peer has sent a heartbeat; null once that time is over. */
  listenMs: number | null
}

export interface Distribution {
  /** A field of `PeerState`, or the number of peers with which one has exchanged. */
  measure: 'loss' | 'validationLoss' | 'tokensPerSecond' | 'step' | 'consensusDistance' | 'partners'
  /** The number of peers that have a value. */
  count: number
  /** Minimum, lower quartile, median, upper quartile and maximum. */
  quartiles: readonly [number, number, number, number, number]
  /** The numbers of peers in equal bins from the minimum to the maximum. */
  bins: readonly number[]
  /** Peers that are far worse than the rest, the worst first. */
  outliers: readonly { id: string; name: string; value: number }[]
}

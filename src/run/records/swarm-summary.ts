import { sum } from 'd3-array'
import { type ExchangeCounts, sumExchanges } from '../../core/events/exchange-counts.ts'
import { mergeStaleness, type StalenessQuantiles, stalenessQuantiles } from './staleness-counts.ts'
import { type PeerSummary, tokensPerSecond } from './summary.ts'

/** A summary of several peers. */
export interface SwarmSummary {
  peers: number
  /** The number of tokens that all peers have trained on. */
  tokens: number
  /** Each exchange counted once, by its initiator. */
  exchanges: ExchangeCounts
  /** The staleness of all successful exchanges, in local steps. */
  staleness: StalenessQuantiles
  bytesSent: {
    /** Mean over the peers. */
    perPeer: number
    /** Bytes of all peers divided by tokens of all peers. */
    perToken: number
  }
  /** The throughput after warm-up. */
  tokensPerSecond: {
    /** Mean over the peers. */
    perPeer: number
    total: number
  }
  /** Share of all peers' wall time after warm-up that training steps took, in [0, 1]. */
  trainingShare: number
}

/** Adds up the summaries of several peers. Sums over no peers are 0. Pure. */
export function summarizeSwarm(peers: readonly PeerSummary[]): SwarmSummary {
  const tokens = sum(peers, peer => peer.tokens)
  const bytesSent = sum(peers, peer => peer.bytesSent)
  const rate = sum(peers, peer => tokensPerSecond(peer) ?? 0)
  return {
    peers: peers.length,
    tokens,
    exchanges: sumExchanges(peers.map(peer => peer.exchanges)),
    staleness: stalenessQuantiles(mergeStaleness(peers.map(peer => peer.staleness))),
    bytesSent: { perPeer: ratio(bytesSent, peers.length), perToken: ratio(bytesSent, tokens) },
    tokensPerSecond: { perPeer: ratio(rate, peers.length), total: rate },
    trainingShare: ratio(
      sum(peers, peer => peer.pace.stepMs),
      sum(peers, peer => peer.pace.wallMs),
    ),
  }
}

function ratio(part: number, whole: number): number {
  return whole === 0 ? 0 : part / whole
}

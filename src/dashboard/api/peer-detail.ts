import type { ExchangeCounts } from '../../core/events/exchange-counts.ts'
import type { EdgeState, PeerState, StalenessDistribution } from './state.ts'

/** `GET /api/peer?id=<id>&at=<ms>`: everything known about one peer. 404 if no record names it by then. */
export interface PeerDetail {
  time: number
  peer: PeerState
  edges: readonly EdgeState[]
  /** The training loss over all the peer's steps, as at most 128 means of `stride` steps each. */
  lossCurve: { means: readonly (number | null)[]; stride: number }
  learningRate: number | null
  gradientNorm: number | null
  /** Milliseconds of the latest step. */
  stepMs: number | null
  validation: { first: number; best: number; last: number; metrics: Readonly<Record<string, number>> } | null
  staleness: StalenessDistribution
  /** The exchanges that other peers initiated with this one. */
  answered: ExchangeCounts
  checkpoint: { step: number; path: string; bytes: number } | null
  warnings: Readonly<Record<string, number>>
  addresses: readonly string[]
}

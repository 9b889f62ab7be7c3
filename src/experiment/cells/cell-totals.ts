import { ALL_SHARDS, type TelemetryEvent, type Waited } from '../../core/events/telemetry.ts'
import type { Links } from '../../network/simulation/links.ts'
import { addExchange, type ExchangeTotals, emptyTotals } from '../../run/records/exchange-totals.ts'
import type { CellSummary } from '../cell-record.ts'

/** Returns the bandwidth of the slowest link, in bytes a millisecond. */
export const slowestLink = (links: Links, peers: readonly string[]): number =>
  Math.min(
    ...peers.map(peer => {
      const { up, down } = links.bandwidth(peer)
      return Math.min(up, down, peer === peers[0] ? Infinity : links.limit(peers[0]!, peer))
    }),
  )

/** Totals over the events of all peers of a cell. */
export class CellTotals {
  /** Local steps of all peers with text. */
  steps = 0
  readonly #tokensPerStep: number
  #computing = 0
  /** The milliseconds from the start of each peer's first step to the end of its last. */
  #stepping = 0
  readonly #waited = { sitesMs: 0, networkMs: 0 }
  /**
   * The milliseconds of each peer's latest averaging round, until a step has waited for it. The rounds of the final
   * mean never count.
   */
  readonly #latestRound = new Map<string, number>()
  readonly #rounds = { count: 0, fastestMs: Infinity }
  #exchanges: ExchangeTotals = emptyTotals

  /** @param tokensPerStep the tokens that one step predicts */
  constructor(tokensPerStep: number) {
    this.#tokensPerStep = tokensPerStep
  }

  /** Tokens trained on by all peers. */
  get tokens(): number {
    return this.steps * this.#tokensPerStep
  }

  /**
   * Adds one event.
   * @param hasText false for a peer that trains on the text of others, whose tokens count there. @default true
   */
  record(event: TelemetryEvent, hasText = true, peer = ''): void {
    if (event.type === 'exchange' && event.shard === ALL_SHARDS && event.outcome === 'ok')
      this.#latestRound.set(peer, event.ms)
    if (event.type === 'step') {
      if (hasText) this.steps += 1
      this.#computing += event.stepMs
      this.#stepping += event.wallMs
      if (event.waited) this.#addWait(peer, event.waited)
    } else if (event.type === 'exchange') this.#exchanges = addExchange(this.#exchanges, event)
  }

  #addWait(peer: string, { sitesMs, networkMs }: Waited): void {
    this.#waited.sitesMs += sitesMs
    this.#waited.networkMs += networkMs
    this.#rounds.fastestMs = Math.min(this.#rounds.fastestMs, this.#latestRound.get(peer) ?? Infinity)
    if (this.#latestRound.delete(peer)) this.#rounds.count++
  }

  /**
   * Returns the cell's summary.
   * @param upMs the milliseconds for which peers were up, summed over the peers
   * @param bytes the bytes that all peers sent
   * @param bandwidth the slowest link's, where links are modelled
   */
  summary(upMs: number, bytes: number, bandwidth?: number): Omit<CellSummary, 'wallSeconds' | 'target' | 'started'> {
    const { staleness, exchanges } = this.#exchanges
    const all = this.#waited.sitesMs + this.#waited.networkMs
    // Within a round, a site cannot tell latency from a late partner. The fastest round shows what the network takes of each.
    const network = Math.min(all, Math.max(this.#waited.networkMs, this.#rounds.count * this.#rounds.fastestMs || 0))
    const share = (ms: number): number => (upMs > 0 ? Math.min(1, ms / upMs) : 0)
    const transfer = bandwidth ? { transfer: share(bytes / bandwidth) } : {}
    return {
      waited: { network: share(network), sites: share(all - network), ...transfer },
      outsideSteps: share(Math.max(0, upMs - this.#stepping)),
      staleness: { ...staleness, counts: [...staleness.counts] },
      idleShare: upMs > 0 ? Math.min(1, Math.max(0, 1 - this.#computing / upMs)) : 0,
      exchanges: { ...exchanges, failed: { ...exchanges.failed } },
      bytesPerPeerPerStep: this.steps > 0 ? bytes / this.steps : 0,
      bytesPerToken: this.tokens > 0 ? bytes / this.tokens : 0,
    }
  }
}

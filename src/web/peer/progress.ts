import { lowerMedian } from '../../core/median.ts'
import type { Telemetry, TelemetryEvent } from '../../core/telemetry.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import { ProgressMeter } from '../../peer/progress/progress-meter.ts'
import type { Progress } from '../api/page-protocol.ts'

/** Peers remembered at most. */
const MOST_PEERS = 4096

/** What a page shows, from its peer's own events and what the others publish. */
export class PageProgress implements Telemetry {
  readonly #meter = new ProgressMeter()
  readonly #exchanges = { succeeded: 0, failed: 0 }
  /** The tokens of each peer, including those that left: what they trained on is still in the model. */
  readonly #tokens = new Map<PeerId, number>()
  /** The losses of the live peers. */
  readonly #losses = new Map<PeerId, number>()
  readonly #skipped = new Set<string>()
  #tokensPerStep = 0
  #ownTokens = 0
  #peers = 1
  #sentBytes = 0
  #receivedBytes = 0

  record(event: TelemetryEvent): void {
    if (event.type === 'step') this.#onStep(event)
    else if (event.type === 'trainer') this.#tokensPerStep = event.tokensPerStep
    else if (event.type === 'membership') this.#onChange(event)
    else if (event.type === 'exchange') this.#onExchange(event)
    else if (event.type === 'warning' && event.reason === 'data-skipped') this.#skipped.add(event.message)
  }

  receive(peer: PeerId, { tokens, loss }: Pick<Status, 'tokens' | 'loss'>): void {
    if (this.#tokens.size >= MOST_PEERS && !this.#tokens.has(peer)) return
    this.#tokens.set(peer, Math.max(tokens, this.#tokens.get(peer) ?? 0)) // a peer that starts again first reports none
    if (loss !== null) this.#losses.set(peer, loss)
  }

  read(): Progress {
    const others = this.#tokens.values().reduce((sum, tokens) => sum + tokens, 0)
    const { loss, wallMs } = this.#meter
    return {
      steps: this.#tokensPerStep > 0 ? this.#ownTokens / this.#tokensPerStep : 0, // a joiner's first step has the swarm's number
      loss,
      swarmLoss: this.#losses.size === 0 ? null : lowerMedian([...this.#losses.values()]),
      peers: this.#peers,
      tokensPerSecond: wallMs > 0 ? (1000 * this.#tokensPerStep) / wallMs : 0,
      tokens: this.#ownTokens,
      share: this.#ownTokens === 0 ? 0 : this.#ownTokens / (this.#ownTokens + others),
      sentBytes: this.#sentBytes,
      receivedBytes: this.#receivedBytes,
      exchanges: { ...this.#exchanges },
      ...(this.#skipped.size > 0 && { skipped: [...this.#skipped] }),
    }
  }

  #onStep(event: Extract<TelemetryEvent, { type: 'step' }>): void {
    this.#meter.add(event)
    this.#ownTokens = event.tokens
  }

  #onChange({ change, peer, live }: Extract<TelemetryEvent, { type: 'membership' }>): void {
    this.#peers = live
    if (change !== 'joined') this.#losses.delete(peer)
  }

  #onExchange({ outcome, bytesSent, bytesReceived }: Extract<TelemetryEvent, { type: 'exchange' }>): void {
    if (outcome === 'ok') this.#exchanges.succeeded += 1
    else if (outcome !== 'no-partner') this.#exchanges.failed += 1
    this.#sentBytes += bytesSent
    this.#receivedBytes += bytesReceived
  }
}

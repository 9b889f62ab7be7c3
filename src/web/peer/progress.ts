import type { Telemetry, TelemetryEvent } from '../../core/events/telemetry.ts'
import { lowerMedian } from '../../core/math/median.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import { ProgressMeter } from '../../peer/progress/progress-meter.ts'
import type { Progress, Tally } from '../api/page-protocol.ts'

/** Peers remembered at most. */
const MOST_PEERS = 4096

const NOTHING: Tally = {
  steps: 0,
  tokens: 0,
  othersTokens: 0,
  exchanges: 0,
  trafficBytes: 0,
  trainingBytes: 0,
  trainingMs: 0,
}

/** Returns the time, and the bytes that the page's connections have carried until then. */
export type ReadTraffic = () => { ms: number; bytes: number }

/** What a page shows, from its peer's own events and what the others publish. */
export class PageProgress implements Telemetry {
  readonly #meter = new ProgressMeter()
  readonly #tally: Tally
  readonly #readTraffic: ReadTraffic
  /** The tokens of each peer, including those that left: what they trained on is still in the model. */
  readonly #tokens = new Map<PeerId, number>()
  /** The losses of the live peers. */
  readonly #losses = new Map<PeerId, number>()
  readonly #skipped = new Set<string>()
  #counted: ReturnType<ReadTraffic>
  #validation: Progress['validation']
  #isTraining = false
  #tokensPerStep = 0
  #peers = 1
  #isLeftAlone = false
  /** The tokens that this page's peer had counted at its last step. */
  #ownTokens = 0

  /** @param earlier what the device did for this run before a reload, or with other settings */
  constructor(readTraffic: ReadTraffic, earlier: Tally = NOTHING) {
    this.#readTraffic = readTraffic
    this.#counted = readTraffic()
    this.#tally = { ...earlier }
  }

  record(event: TelemetryEvent): void {
    if (event.type === 'step') this.#onStep(event)
    else if (event.type === 'trainer') this.#tokensPerStep = event.tokensPerStep
    else if (event.type === 'membership') this.#onChange(event)
    else if (event.type === 'exchange' && event.outcome === 'ok') this.#tally.exchanges++
    else if (event.type === 'evaluation')
      this.#validation = { first: this.#validation?.first ?? event.loss, last: event.loss }
    else if (event.type === 'warning' && event.reason === 'data-skipped') this.#skipped.add(event.message)
    else if (event.type === 'state') {
      this.#countTraffic()
      this.#isTraining = event.state === 'training'
    }
  }

  receive(peer: PeerId, { tokens, loss }: Pick<Status, 'tokens' | 'loss'>): void {
    if (this.#tokens.size >= MOST_PEERS && !this.#tokens.has(peer)) return
    this.#tokens.set(peer, Math.max(tokens, this.#tokens.get(peer) ?? 0)) // a peer that starts again first reports none
    if (loss !== null) this.#losses.set(peer, loss)
  }

  read(): Progress {
    this.#countTraffic()
    const heard = this.#tokens.values().reduce((sum, tokens) => sum + tokens, 0)
    const { loss, wallMs } = this.#meter
    return {
      tally: { ...this.#tally, othersTokens: Math.max(this.#tally.othersTokens, heard) },
      loss,
      swarmLoss: this.#losses.size === 0 ? null : lowerMedian([...this.#losses.values()]),
      validation: this.#validation,
      peers: this.#peers,
      tokensPerSecond: wallMs > 0 ? (1000 * this.#tokensPerStep) / wallMs : 0,
      ...(this.#skipped.size > 0 && { skipped: [...this.#skipped] }),
    }
  }

  #countTraffic(): void {
    const before = this.#counted
    this.#counted = this.#readTraffic()
    const bytes = this.#counted.bytes - before.bytes
    this.#tally.trafficBytes += bytes
    if (!this.#isTraining) return
    this.#tally.trainingBytes += bytes
    this.#tally.trainingMs += this.#counted.ms - before.ms
  }

  #onStep(event: Extract<TelemetryEvent, { type: 'step' }>): void {
    this.#meter.add(event)
    const tokens = event.tokens - this.#ownTokens
    this.#ownTokens = event.tokens
    if (this.#isLeftAlone) return // These steps may never reach anybody.
    this.#tally.steps++ // The event has the swarm's step, at which a joiner begins.
    this.#tally.tokens += tokens
  }

  #onChange({ change, peer, live }: Extract<TelemetryEvent, { type: 'membership' }>): void {
    this.#peers = live
    this.#isLeftAlone = live === 1
    if (change !== 'joined') this.#losses.delete(peer)
  }
}

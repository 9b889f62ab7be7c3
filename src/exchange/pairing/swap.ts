import { asError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Applied } from '../../core/vectors/parameters.ts'
import type { PeerId } from '../../network/transport.ts'
import type { PartnerTrust } from '../aggregation/partner-trust.ts'
import type { AveragerComponents } from '../averager.ts'
import type { Codec } from '../compression/codec.ts'
import { int8 } from '../compression/int8.ts'
import { sendChunks } from '../compression/streaming.ts'
import type { MeteredChannel } from '../metered-channel.ts'
import { AdaptivePair } from './adaptive-pair.ts'
import { DecodedPair } from './decoded-pair.ts'
import type { Difference, PairValues } from './pair-values.ts'
import type { SiteSwap } from './site-swap.ts'
import type { Precision, View } from './view.ts'

/** What both sides of a pair have after they sent each other their values. */
export interface Correction extends Difference {
  /** The largest share of the correction that this peer applies; 0 if it refuses it. */
  weight: number
  /** Local steps finished before the snapshot. */
  step: number
}

export interface SwapInit {
  /** The number of values in the longest view. */
  longest: number
  codec: Codec
  /** Bounds what a partner can do. @default each counts in full */
  trust?: PartnerTrust | undefined
  /** The swap of the sites' weights and moments. @default both sides weigh the same, and send only values */
  site?: SiteSwap | undefined
}

/** Sends a peer's values to its partner and receives the partner's at the same time. One pair at a time. */
export class Swap {
  readonly #clock: Clock
  readonly #values: PairValues
  readonly #trust: PartnerTrust | undefined
  readonly #site: SiteSwap | undefined
  #latest: Correction | undefined

  constructor(components: Pick<AveragerComponents, 'parameters' | 'clock'>, { longest, codec, trust, site }: SwapInit) {
    this.#clock = components.clock
    this.#values = codec === int8 ? new AdaptivePair(components, longest) : new DecodedPair(components, longest, codec)
    this.#trust = trust
    this.#site = site
  }

  /** Records the values with which this peer begins. Call it for each view before its first `run`. */
  async begin(view: View): Promise<void> {
    if (!this.#trust && !this.#values.begin) return
    const own = this.#values.own.subarray(0, view.length)
    await view.snapshot(own)
    this.#trust?.begin(view, own)
    this.#values.begin?.(view, own)
  }

  /** The precision that this peer asks for in place of the run's codec. */
  wanted(view: View): Precision | undefined {
    return this.#values.wanted?.(view)
  }

  /**
   * Swaps a view's values with the partner, and returns the weighed correction. Nothing is applied yet.
   * @param onRead called when this peer has its own values, for which it may have waited a step
   * @throws MurmurError `VALUES_INVALID`, `MESSAGE_INVALID` when both vectors have passed, so that a refusal can follow
   */
  async run(channel: MeteredChannel, view: View, signal: AbortSignal, onRead?: () => void): Promise<Correction> {
    this.#values.use?.(view)
    this.#latest = undefined
    const [sent, arrived] = await Promise.allSettled([
      this.#send(channel, view, signal, onRead),
      this.#receive(channel, view, signal),
    ])
    if (sent.status === 'rejected') throw sent.reason
    if (arrived.status === 'rejected') throw arrived.reason
    const difference = await channel.meter(() => this.#values.difference(channel.peer, view.length))
    const offered = { ...difference, step: sent.value }
    // `imbalance` is the larger of the two sites' weights over the smaller.
    const weight = (await this.#trust?.weigh(channel.peer, view, offered, this.#site?.imbalance)) ?? 1
    this.#latest = { ...offered, weight }
    return this.#latest
  }

  /** Whether no later swap has begun to overwrite the correction. */
  holds(correction: Correction): boolean {
    return correction === this.#latest
  }

  /**
   * Moves this peer by its half of a correction, and tells the trust policy how much that harmed its loss.
   * @param agreed the share of the correction on which both sides have settled: the initiator asks for one, and the
   * responder may grant less
   * @param latest see `ParameterHost.apply`
   */
  async apply(partner: PeerId, view: View, correction: Correction, agreed: number, latest?: number): Promise<Applied> {
    const weighted = 2 * agreed * (this.#site?.share ?? 1 / 2)
    // A claimed weight does not lift the bound of the defence.
    const weight = correction.weight < 1 ? Math.min(weighted, correction.weight) : weighted
    const [applied] = await Promise.all([
      view.apply(correction.half, -weight, this.#trust !== undefined, latest),
      this.#site?.mixMoments(partner, view, weight / 2),
    ])
    if (applied.isLate) return applied
    // `slope` is the move's product with the latest gradient, so `harm` estimates what the whole correction would add
    // to the loss; `tolerance` is what an honest partner with other data may add. A gradient from before the snapshot
    // cannot judge the move, because this peer has followed it already.
    const harm = applied.step > correction.step && applied.slope !== undefined ? applied.slope / weight : undefined
    this.#trust?.followed(partner, view, correction, weight, harm, (applied.tolerance ?? 0) / weight)
    return applied
  }

  async #receive(channel: MeteredChannel, view: View, signal: AbortSignal): Promise<void> {
    await this.#values.receive(channel, view.length, signal)
    if (this.#site) await this.#site.receive(channel, view, signal)
  }

  /** Reads and sends this peer's values, and returns the local steps finished before the snapshot. */
  async #send(channel: MeteredChannel, view: View, signal: AbortSignal, onRead?: () => void): Promise<number> {
    try {
      if (this.#site) await this.#site.prepare(channel.peer, view)
      const { step, chunks } = await this.#values.encode(view, channel).finally(onRead)
      await sendChunks(channel, chunks, this.#clock, signal)
      if (this.#site) await this.#site.send(channel, view, signal)
      return step
    } catch (error) {
      channel.abort(asError(error)) // the partner would take whatever follows for values
      throw error
    }
  }
}

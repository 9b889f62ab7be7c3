import { Semaphore } from '../../core/semaphore.ts'
import { addScaled } from '../../core/vector.ts'
import type { PartnerTrust } from '../aggregation/partner-trust.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import type { ExchangeContext } from '../averaging/asynchronous.ts'
import { boundsLength } from '../compression/codec.ts'
import { codecs } from '../compression/codecs.ts'
import type { ExchangeReport } from '../exchange-event.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import { correctReceived } from '../pairing/correct-received.ts'
import { SiteMoments } from '../pairing/site-moments.ts'
import { imbalanceOf, shareOf } from '../pairing/site-weights.ts'
import type { Link } from './link.ts'
import { boundsKey, type Publication, valueBytes } from './message.ts'
import type { OwnPublication } from './publisher.ts'
import type { Range } from './range.ts'

export interface MixingSettings {
  /** The largest share of the way that one neighbour moves this peer. */
  weight: number
  /** Bounds what a neighbour can do. @default each counts in full */
  trust: PartnerTrust | undefined
}

/** A neighbour's publication. */
export interface Received extends Publication {
  link: Link
}

/** A publication that is ready to be mixed. */
export interface Agreed extends Received {
  /** The weight that both sides give the exchange for its staleness. A weight of 0 refuses it. */
  damping: number
}

export interface Mixed extends ExchangeReport {
  received: Agreed
  outcome: ExchangeOutcome
  /** The weight that this peer's defence gave the publication, whatever the neighbour's own has granted. */
  trusted: number
}

type Vector = Float32Array<SharedArrayBuffer>
type Buffers = Record<'own' | 'half' | 'sum' | 'ownBounds' | 'bounds', Vector>

/**
 * Moves this peer by the differences between its neighbours' publications and its own. Each neighbour adds the same difference with
 * the opposite sign, as in a pairwise exchange, so the steps that either has made meanwhile are not lost.
 */
export class Mixer {
  readonly #c: AveragerComponents
  readonly #context: Pick<ExchangeContext, 'stepsSince'>
  readonly #settings: MixingSettings
  readonly #buffers: Buffers
  readonly #moments: SiteMoments
  readonly #turns = new Semaphore(1)

  /** @param longest the number of values in the longest range */
  constructor(
    components: AveragerComponents,
    context: Pick<ExchangeContext, 'stepsSince'>,
    settings: MixingSettings,
    longest: number,
  ) {
    const floats = (length: number): Vector => components.parameters.allocate(length)
    this.#c = components
    this.#context = context
    this.#settings = settings
    this.#buffers = {
      ...{ own: floats(longest), half: floats(longest), sum: floats(longest) },
      ...{ ownBounds: floats(boundsLength(longest)), bounds: floats(boundsLength(longest)) },
    }
    this.#moments = new SiteMoments(components.parameters, longest)
  }

  /**
   * Applies all publications as one change, at the end of a step. Never rejects.
   * @param onSubmitted is called as soon as every later snapshot will hold the change
   */
  mix(
    range: Range,
    own: OwnPublication,
    batch: readonly Agreed[],
    onSubmitted: (mixed: readonly Mixed[]) => void,
  ): Promise<readonly Mixed[]> {
    return this.#turns.run(async () => {
      const buffers = this.#room(range.view.length)
      decode(own, buffers.own, buffers.ownBounds)
      buffers.sum.fill(0)
      const mixed = batch.map((received): Mixed => ({ received, ...UNMIXED }))
      let size = 0
      for (const each of mixed)
        try {
          size = await this.#add(range, own, each, buffers)
        } catch (error) {
          each.outcome = failureOf(error)
        }
      const taken = mixed.filter(({ outcome }) => outcome === 'ok')
      const applying = taken.length > 0 ? this.#apply(range, taken, buffers.sum) : undefined
      const followed = { half: buffers.sum, own: { values: buffers.own, size }, step: own.step }
      const peers = taken.map(({ received }) => received.link.peer)
      if (applying) this.#settings.trust?.followedAll(peers, range.view, followed)
      onSubmitted(mixed)
      await applying
      return mixed
    })
  }

  /**
   * Adds one neighbour's share to the change.
   * @returns the root mean square of this peer's values
   * @throws the reason for which the publication is refused
   */
  async #add(range: Range, own: OwnPublication, mixed: Mixed, buffers: Buffers): Promise<number> {
    const [{ trust }, { received }] = [this.#settings, mixed]
    const [{ link, header }, { half, bounds }] = [received, buffers]
    mixed.staleness = this.#context.stepsSince(link.localTime(header.readAt))
    if (received.damping === 0) throw new ExchangeRefused('too-stale')
    decode(received, half, bounds)
    addScaled(bounds, buffers.ownBounds, 1)
    const { distance, size } = await correctReceived(link.peer, half, buffers.own, bounds, this.#c.clock)
    mixed.distance = distance
    range.precision.onDifference(distance, size)
    const offered = { half, distance, own: { values: buffers.own, size }, step: own.step }
    const imbalance = imbalanceOf(own.header.weight, header.weight)
    mixed.trusted = (await trust?.weigh(link.peer, range.view, offered, imbalance)) ?? 1
    // A site that the others clip would else follow them in full, and lose what only it knows.
    const clipped = Math.min(mixed.trusted, range.granted.get(link.peer) ?? 1)
    if (clipped === 0) throw new ExchangeRefused('too-far')
    mixed.weight = Math.min(received.damping, clipped)
    const share = this.#shareOf(own, received, mixed.weight, clipped)
    addScaled(buffers.sum, half, 2 * share)
    this.#addMoments(range, own, received, share)
    return size
  }

  /** How much of the way to a neighbour this peer goes: Metropolis weights, which both compute alike, scaled by the sites' weights. */
  #shareOf({ header: own }: Publication, { header }: Publication, agreed: number, clipped: number): number {
    const base = Math.min(this.#settings.weight, 1 / (1 + Math.max(own.degree, header.degree)))
    const furthest = this.#c.contribution?.furthest ?? 1 / 2
    const wanted = 2 * agreed * shareOf(own.weight, header.weight, furthest)
    const theirs = 2 * agreed * shareOf(header.weight, own.weight, furthest)
    // A site's neighbours together must not move it more than all the way. Where that bound holds one side back, the
    // other moves less by the same factor, which preserves the weighted sum.
    const weighted = wanted / Math.max(1, base * wanted * own.degree, base * theirs * header.degree)
    // A claimed weight does not lift the bound of the defence.
    return base * (clipped < 1 ? Math.min(weighted, clipped) : weighted)
  }

  #addMoments(range: Range, own: OwnPublication, received: Received, share: number): void {
    const [{ momentSize: size, header }, { peer }] = [own, received.link]
    const bounds = header.bounds?.[boundsKey(peer)]
    if (!size || !bounds || received.header.moments === 'none') return
    const codes = this.#moments.codes(header.length)
    codes.sent.set(own.content.subarray(valueBytes(header)))
    codes.received.set(received.content.subarray(valueBytes(received.header)))
    const theirs = {
      peer,
      moments: received.header.moments,
      bounds: received.header.bounds?.[boundsKey(this.#c.transport.id)],
    }
    this.#moments.add(range.moments, { moments: header.moments, size, bounds }, theirs, share)
  }

  async #apply(range: Range, taken: readonly Mixed[], sum: Vector): Promise<void> {
    const [applied] = await Promise.allSettled([range.view.apply(sum, -1), this.#moments.apply(range.moments)])
    for (const mixed of taken) {
      const { link, header } = mixed.received
      if (applied.status === 'rejected') mixed.outcome = failureOf(applied.reason)
      else mixed.staleness = this.#context.stepsSince(link.localTime(header.readAt))
    }
  }

  #room(length: number): Buffers {
    const { own, half, sum, ownBounds, bounds } = this.#buffers
    return {
      ...{ own: own.subarray(0, length), half: half.subarray(0, length), sum: sum.subarray(0, length) },
      ...{ ownBounds: ownBounds.subarray(0, boundsLength(length)), bounds: bounds.subarray(0, boundsLength(length)) },
    }
  }
}

const UNMIXED = { outcome: 'ok', weight: 0, trusted: 0, staleness: 0, distance: 0 } as const

/** @throws MurmurError `VALUES_INVALID` */
function decode({ header, content }: Publication, values: Float32Array, errorBounds: Float32Array): void {
  const decoder = codecs[header.codec].decoder(values, errorBounds)
  decoder.write(content.subarray(0, valueBytes(header)))
  decoder.end()
}

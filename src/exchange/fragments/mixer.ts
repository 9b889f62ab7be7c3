import { Semaphore } from '../../core/time/semaphore.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import type { PartnerTrust } from '../aggregation/partner-trust.ts'
import { isWithinBound, latestStep, type StalenessPolicy } from '../aggregation/staleness.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import type { ExchangeContext } from '../averaging/asynchronous.ts'
import { boundsLength } from '../compression/codec.ts'
import { codecs } from '../compression/codecs.ts'
import { ExchangeRefused, type ExchangeReport, failureOf } from '../failure.ts'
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
  /** Absent if every publication counts in full, however late. */
  policy: StalenessPolicy | undefined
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
type Buffers = Record<'own' | 'half' | 'ownBounds' | 'bounds', Vector>

/** The room for a change, which is taken until the trainer has applied it. */
interface Change {
  sum: Vector
  moments: SiteMoments
}

/** Under a bound on staleness, so many changes may wait for the same step's end. Otherwise each waits for the one before. */
const MOST_CHANGES = 4

/**
 * Moves this peer by the differences between its neighbours' publications and its own. Each neighbour adds the same difference with
 * the opposite sign, as in a pairwise exchange, so the steps that either has made meanwhile are not lost.
 */
export class Mixer {
  readonly #c: AveragerComponents
  readonly #context: Pick<ExchangeContext, 'stepsSince' | 'stepsAhead'>
  readonly #settings: MixingSettings
  readonly #buffers: Buffers
  readonly #longest: number
  readonly #unused: Change[] = []
  readonly #changes: Semaphore
  readonly #turns = new Semaphore(1)

  /** @param longest the number of values in the longest range */
  constructor(
    components: AveragerComponents,
    context: Pick<ExchangeContext, 'stepsSince' | 'stepsAhead'>,
    settings: MixingSettings,
    longest: number,
  ) {
    const floats = (length: number): Vector => components.parameters.allocate(length)
    this.#c = components
    this.#context = context
    this.#settings = settings
    this.#buffers = {
      ...{ own: floats(longest), half: floats(longest) },
      ...{ ownBounds: floats(boundsLength(longest)), bounds: floats(boundsLength(longest)) },
    }
    this.#longest = longest
    this.#changes = new Semaphore(settings.policy?.bound === undefined ? 1 : MOST_CHANGES)
    this.#unused.push(this.#newChange())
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
    return this.#changes.run(async () => {
      const room = this.#unused.pop() ?? this.#newChange()
      const change = { ...room, sum: room.sum.subarray(0, range.view.length) }
      const mixed = batch.map((received): Mixed => ({ received, ...UNMIXED }))
      const { applying } = await this.#turns.run(() => this.#submit(range, own, mixed, change))
      onSubmitted(mixed)
      await applying
      this.#unused.push(room)
      return mixed
    })
  }

  #newChange(): Change {
    const { parameters } = this.#c
    return { sum: parameters.allocate(this.#longest), moments: new SiteMoments(parameters, this.#longest) }
  }

  /** Adds up the publications that are not refused, and hands the change to the trainer. */
  async #submit(
    range: Range,
    own: OwnPublication,
    mixed: readonly Mixed[],
    change: Change,
  ): Promise<{ applying?: Promise<void> }> {
    const buffers = this.#room(range.view.length)
    decode(own, buffers.own, buffers.ownBounds)
    change.sum.fill(0)
    // The trainer drops a late change as a whole, so a publication that may be late must not take others with it.
    const ahead = mixed.length > 1 ? this.#context.stepsAhead(0) : 0
    let size = 0
    for (const each of mixed)
      try {
        size = await this.#add(range, own, each, { ...buffers, ...change }, ahead)
      } catch (error) {
        each.outcome = failureOf(error)
      }
    const taken = mixed.filter(({ outcome }) => outcome === 'ok')
    if (taken.length === 0) return {}
    const applying = this.#apply(range, own, taken, change)
    const followed = { half: change.sum, own: { values: buffers.own, size }, step: own.step }
    const peers = taken.map(({ received }) => received.link.peer)
    this.#settings.trust?.followedAll(peers, range.view, followed)
    return { applying }
  }

  /**
   * Adds one neighbour's share to the change.
   * @param ahead the steps that are expected to end before the change is applied
   * @returns the root mean square of this peer's values
   * @throws the reason for which the publication is refused
   */
  async #add(
    range: Range,
    own: OwnPublication,
    mixed: Mixed,
    buffers: Buffers & Change,
    ahead: number,
  ): Promise<number> {
    const [{ trust, policy }, { received }] = [this.#settings, mixed]
    const [{ link, header }, { half, bounds }] = [received, buffers]
    mixed.staleness = this.#context.stepsSince(link.localTime(header.readAt))
    if (received.damping === 0 || !isWithinBound(policy, mixed.staleness + ahead))
      throw new ExchangeRefused('too-stale')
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
    this.#addMoments(range, own, received, share, buffers.moments)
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

  #addMoments(range: Range, own: OwnPublication, received: Received, share: number, moments: SiteMoments): void {
    const [{ momentSize: size, header }, { peer }] = [own, received.link]
    const bounds = header.bounds?.[boundsKey(peer)]
    if (!size || !bounds || received.header.moments === 'none') return
    const codes = moments.codes(header.length)
    codes.sent.set(own.content.subarray(valueBytes(header)))
    codes.received.set(received.content.subarray(valueBytes(received.header)))
    const theirs = {
      peer,
      moments: received.header.moments,
      bounds: received.header.bounds?.[boundsKey(this.#c.transport.id)],
    }
    moments.add(range.moments, { moments: header.moments, size, bounds }, theirs, share)
  }

  async #apply(range: Range, own: OwnPublication, taken: readonly Mixed[], { sum, moments }: Change): Promise<void> {
    const { stepsSince } = this.#context
    // The steps that this peer had finished when each neighbour read its values, as its trainer counts them.
    const readSteps = taken.map(
      ({ received: { link, header } }) =>
        own.step + stepsSince(own.header.readAt) - stepsSince(link.localTime(header.readAt)),
    )
    const latest = latestStep(this.#settings.policy, Math.min(...readSteps))
    const [applied] = await Promise.allSettled([range.view.apply(sum, -1, false, latest), moments.apply(range.moments)])
    for (const [i, mixed] of taken.entries()) {
      if (applied.status === 'rejected') mixed.outcome = failureOf(applied.reason)
      else mixed.staleness = Math.max(0, applied.value.step - readSteps[i]!)
      if (applied.status === 'fulfilled' && applied.value.isLate) mixed.outcome = 'too-stale'
    }
  }

  #room(length: number): Buffers {
    const { own, half, ownBounds, bounds } = this.#buffers
    return {
      ...{ own: own.subarray(0, length), half: half.subarray(0, length) },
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

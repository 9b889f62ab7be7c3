import type { MomentShares, Moments, ParameterHost } from '../../core/vectors/parameters.ts'
import { blend } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { factorsWithin, MomentBounds } from '../aggregation/moment-bounds.ts'
import type { SharedMoments } from '../averager.ts'
import { clearFirstMoment, encodeMoments, MomentDecoder, type MomentSize } from '../compression/moment-codes.ts'

/** The bytes that a parameter's moments take on the wire. */
export const MOMENT_BYTES: Record<SharedMoments, number> = { both: 2, second: 1, none: 0 }

/**
 * After this many empty reads in a row, the optimizer probably has no moments, as with plain SGD. Only one in this many
 * exchanges then asks for them.
 */
const EMPTY_READS = 8

/** Parameters whose moments are exchanged together, with what this site has learned about those moments. */
export interface MomentRange {
  readonly offset: number
  readonly length: number
  readonly bounds: MomentBounds
  emptyReads: number
}

export const momentRange = (offset: number, length: number): MomentRange => ({
  offset,
  length,
  bounds: new MomentBounds(),
  emptyReads: 0,
})

/** What one of two sites has said about the moments that it sent. */
export interface MomentTerms {
  moments: SharedMoments
  /** The largest moments that this site takes. Its partner gives up no more than that, which preserves their sum. */
  bounds?: MomentSize | undefined
}

interface Buffers {
  moments: Moments
  sent: Uint8Array
  received: Uint8Array
  decoder: MomentDecoder
}

/**
 * Codes a site's optimizer moments, and mixes its partners' into them. One range at a time: `read`, or any number of `add` and then
 * `apply`, because all of these use the same buffers.
 */
export class SiteMoments {
  readonly #parameters: ParameterHost
  readonly #longest: number
  #buffers: Buffers | undefined
  /** The sum of the partners' shares since the last `apply`. */
  #shares: MomentShares = { first: 0, second: 0 }

  /** @param longest the number of values in the longest range */
  constructor(parameters: ParameterHost, longest: number) {
    this.#parameters = parameters
    this.#longest = longest
  }

  /** The buffers for this site's codes and for a partner's. Each has the second moment first. */
  codes(length: number): Pick<Buffers, 'sent' | 'received'> {
    return this.#room(length)
  }

  /** Puts this site's moments into `codes().sent`, for which it may wait until a step ends. @returns undefined if there are none */
  async read(range: MomentRange, shared: SharedMoments): Promise<MomentSize | undefined> {
    if (shared === 'none' || !this.#parameters.readMoments) return undefined
    if (++range.emptyReads > EMPTY_READS && range.emptyReads % EMPTY_READS !== 0) return undefined
    const { moments, sent, decoder } = this.#room(range.length)
    if (!(await this.#parameters.readMoments(range.offset, moments))) return undefined
    range.emptyReads = 0
    encodeMoments(moments, sent)
    if (shared === 'second') clearFirstMoment(sent)
    range.bounds.onRead(decoder.sum(moments.second) / range.length)
    return decoder.sizeOf(sent)
  }

  /**
   * Adds the difference of the two `codes` to the next change. Both sites compute the same difference and add it with opposite signs,
   * so no gradient that came since they read their moments is lost.
   * @param share how much of the way to the partner this site goes
   */
  add(
    range: MomentRange,
    own: MomentTerms & { size: MomentSize },
    partner: MomentTerms & { peer: PeerId },
    share: number,
  ): void {
    if (partner.moments === 'none' || !own.bounds || !partner.bounds) return
    const { moments, sent, received, decoder } = this.#room(range.length)
    for (const [terms, codes] of [[own, sent] as const, [partner, received] as const])
      if (terms.moments === 'second') clearFirstMoment(codes)
    const size = decoder.sizeOf(received)
    const [taken, given] = [factorsWithin(size, own.bounds), factorsWithin(own.size, partner.bounds)]
    // The further a site's moments are beyond the bound, the less they count.
    const second = share * Math.min(taken.second, given.second)
    const first = own.moments === 'both' && partner.moments === 'both' ? second : 0
    if (second === 0) return
    const step = (taken.first * size.step) / Math.sqrt(taken.second)
    const within = { second: taken.second * size.second, first: taken.first * size.first, step }
    range.bounds.onMixed(partner.peer, within, second * (within.second - given.second * own.size.second))
    if (this.#shares.second === 0) for (const moment of [moments.first, moments.second]) moment.fill(0)
    this.#shares = { first: this.#shares.first + first, second: this.#shares.second + second }
    decoder.add(received, { first: first * taken.first, second: second * taken.second }, moments)
    if (this.#parameters.addMoments)
      decoder.add(sent, { first: -first * given.first, second: -second * given.second }, moments)
  }

  /** Changes the optimizer by all that was added. A trainer that takes no deltas moves towards the partners' mean instead. */
  async apply({ offset, length }: MomentRange): Promise<void> {
    const shares = this.#shares
    if (shares.second === 0) return
    this.#shares = { first: 0, second: 0 }
    const { moments } = this.#room(length)
    if (this.#parameters.addMoments) return await this.#parameters.addMoments(offset, moments)
    for (const kind of ['first', 'second'] as const)
      if (shares[kind] > 0) blend(moments[kind], 1 / shares[kind], moments[kind], 0)
    await this.#parameters.mixMoments?.(offset, moments, shares)
  }

  #room(length: number): Buffers {
    this.#buffers ??= this.#allocate()
    const { moments, sent, received, decoder } = this.#buffers
    return {
      moments: { first: moments.first.subarray(0, length), second: moments.second.subarray(0, length) },
      sent: sent.subarray(0, 2 * length),
      received: received.subarray(0, 2 * length),
      decoder,
    }
  }

  #allocate(): Buffers {
    const [parameters, longest] = [this.#parameters, this.#longest]
    const { buffer, byteOffset } = parameters.allocate(longest)
    return {
      moments: { first: parameters.allocate(longest), second: parameters.allocate(longest) },
      sent: new Uint8Array(buffer, byteOffset, 2 * longest),
      received: new Uint8Array(buffer, byteOffset + 2 * longest, 2 * longest),
      decoder: new MomentDecoder(parameters),
    }
  }
}

import * as z from 'zod'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { type Channel, type PeerId, receiveChunks } from '../../network/transport.ts'
import type { AveragerComponents, Contribution } from '../averager.ts'
import type { MomentSize } from '../compression/moment-codes.ts'
import { sendChunks } from '../compression/streaming.ts'
import { MOMENT_BYTES, type MomentRange, momentRange, SiteMoments } from './site-moments.ts'
import { imbalanceOf, shareOf } from './site-weights.ts'
import type { View } from './view.ts'

const size = z.number().min(0)

/** What a site says about itself beside its values, to one partner. */
export const siteHeader = z.object({
  weight: z.number().min(1e-30).max(1e30).optional(),
  moments: z.enum(['both', 'second', 'none']),
  /** The largest moments that the site takes: see `MomentTerms`. */
  bounds: z.object({ second: size, first: size, step: size }).optional(),
})

type Header = z.infer<typeof siteHeader>

const CHUNK_BYTES = 64 * 1024

/**
 * Exchanges what sites with their own data send each other after their values: their weights in the mean, and their
 * optimizers' moments.
 */
export class SiteSwap {
  readonly #c: Pick<AveragerComponents, 'clock'>
  readonly #site: Contribution
  readonly #shards: ReadonlyMap<string, MomentRange>
  readonly #moments: SiteMoments
  /** The size of the moments that this site sends in the present exchange. */
  #ownSize: MomentSize | undefined
  #own: Header = { moments: 'none' }
  #partner: Header = { moments: 'none' }

  constructor(components: Pick<AveragerComponents, 'parameters' | 'clock' | 'shards'>, site: Contribution) {
    const { parameters, shards } = components
    this.#c = components
    this.#site = site
    this.#shards = new Map(shards.map(({ name, offset, length }) => [name, momentRange(offset, length)]))
    this.#moments = new SiteMoments(parameters, Math.max(0, ...shards.map(shard => shard.length)))
  }

  /** Reads this site's weight and moments, for which it may wait until a step ends. Call it before `send`. */
  async prepare(partner: PeerId, { shard, draw }: View): Promise<void> {
    const range = this.#shards.get(shard)!
    this.#own = { weight: this.#site.weight(), moments: 'none' }
    this.#ownSize = draw === undefined ? await this.#moments.read(range, this.#site.moments) : undefined
    if (!this.#ownSize) return
    this.#own.bounds = range.bounds.for(partner, this.#ownSize)
    this.#own.moments = this.#site.moments
  }

  async send(channel: Channel, { length }: View, signal: AbortSignal): Promise<void> {
    await sendMessage(channel, this.#own, signal)
    const bytes = MOMENT_BYTES[this.#own.moments] * length
    if (bytes > 0)
      await sendChunks(channel, chunksOf(this.#moments.codes(length).sent.subarray(0, bytes)), this.#c.clock, signal)
  }

  async receive(channel: Channel, { length }: View, signal: AbortSignal): Promise<void> {
    this.#partner = await receiveMessage(channel, siteHeader, signal)
    const bytes = MOMENT_BYTES[this.#partner.moments] * length
    if (bytes === 0) return
    const { received } = this.#moments.codes(length)
    let at = 0
    const store = (chunk: Uint8Array): void => {
      received.set(chunk, at)
      at += chunk.length
    }
    await receiveChunks(channel, bytes, store, signal)
  }

  /** How much of the way to the partner this site goes. */
  get share(): number {
    return shareOf(this.#own.weight, this.#partner.weight, this.#site.furthest)
  }

  /** The larger weight over the smaller. */
  get imbalance(): number {
    return imbalanceOf(this.#own.weight, this.#partner.weight)
  }

  /** Mixes the moments of the last swap. */
  async mixMoments(peer: PeerId, view: View, agreed: number): Promise<void> {
    if (!this.#ownSize) return
    const range = this.#shards.get(view.shard)!
    this.#moments.add(range, { ...this.#own, size: this.#ownSize }, { ...this.#partner, peer }, agreed)
    await this.#moments.apply(range)
  }
}

/** Cuts bytes into copied chunks, because a channel may hold on to what it is given, or free it. */
function* chunksOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.slice(at, at + CHUNK_BYTES)
}

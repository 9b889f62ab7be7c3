import * as z from 'zod'
import type { Shard } from '../../core/layout.ts'
import type { Moments } from '../../core/parameters.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { type Channel, type PeerId, receiveChunks } from '../../network/transport.ts'
import { factorsWithin, MomentBounds } from '../aggregation/moment-bounds.ts'
import type { AveragerComponents, Contribution } from '../averager.ts'
import { clearFirstMoment, encodeMoments, MomentDecoder, type MomentSize } from '../compression/moment-codes.ts'
import { sendChunks } from '../compression/streaming.ts'
import type { View } from './view.ts'

const size = z.number().min(0)

const header = z.object({
  weight: z.number().min(1e-30).max(1e30).optional(),
  moments: z.enum(['both', 'second', 'none']),
  /** The largest moments that the sender takes. Its partner gives up no more than that, which keeps their sum. */
  bounds: z.object({ second: size, first: size, step: size }).optional(),
})

type Header = z.infer<typeof header>

const BYTES_PER_VALUE = { both: 2, second: 1, none: 0 }
const CHUNK_BYTES = 64 * 1024

/** After so many empty reads in a row, the optimizer probably has no moments, as plain SGD. Only every so many exchanges then asks. */
const EMPTY_READS = 8

interface ShardMoments extends Shard {
  bounds: MomentBounds
  emptyReads: number
}

interface Buffers {
  moments: Moments
  sent: Uint8Array
  received: Uint8Array
  decoder: MomentDecoder
}

/** What sites with their own data send each other after their values: their weights in the mean, and their optimizers' moments. */
export class SiteSwap {
  readonly #c: Pick<AveragerComponents, 'parameters' | 'clock'>
  readonly #site: Contribution
  readonly #shards: ReadonlyMap<string, ShardMoments>
  #buffers: Buffers | undefined
  /** Of the moments that this site sends in the present exchange. */
  #ownSize: MomentSize | undefined
  #own: Header = { moments: 'none' }
  #partner: Header = { moments: 'none' }

  constructor(components: Pick<AveragerComponents, 'parameters' | 'clock' | 'shards'>, site: Contribution) {
    this.#c = components
    this.#site = site
    this.#shards = new Map(
      components.shards.map(shard => [shard.name, { ...shard, bounds: new MomentBounds(), emptyReads: 0 }]),
    )
  }

  /** Takes what `send` sends. May wait for the end of a step. */
  async prepare(partner: PeerId, { shard: name, draw }: View): Promise<void> {
    const { parameters } = this.#c
    const shard = this.#shards.get(name)!
    this.#own = { weight: this.#site.weight(), moments: 'none' }
    this.#ownSize = undefined
    if (this.#site.moments === 'none' || draw !== undefined || !parameters.readMoments) return
    if (++shard.emptyReads > EMPTY_READS && shard.emptyReads % EMPTY_READS !== 0) return
    const { moments, sent, decoder } = this.#room(shard.length)
    if (!(await parameters.readMoments(shard.offset, moments))) return
    shard.emptyReads = 0
    encodeMoments(moments, sent)
    if (this.#site.moments === 'second') clearFirstMoment(sent)
    this.#ownSize = decoder.sizeOf(sent)
    shard.bounds.onRead(decoder.sum(moments.second) / shard.length)
    this.#own.bounds = shard.bounds.for(partner, this.#ownSize)
    this.#own.moments = this.#site.moments
  }

  async send(channel: Channel, { length }: View, signal: AbortSignal): Promise<void> {
    await sendMessage(channel, this.#own, signal)
    const bytes = BYTES_PER_VALUE[this.#own.moments] * length
    if (bytes > 0)
      await sendChunks(channel, chunksOf(this.#room(length).sent.subarray(0, bytes)), this.#c.clock, signal)
  }

  async receive(channel: Channel, { length }: View, signal: AbortSignal): Promise<void> {
    this.#partner = await receiveMessage(channel, header, signal)
    const bytes = BYTES_PER_VALUE[this.#partner.moments] * length
    if (bytes === 0) return
    const { received } = this.#room(length)
    let at = 0
    const keep = (chunk: Uint8Array): void => {
      received.set(chunk, at)
      at += chunk.length
    }
    await receiveChunks(channel, bytes, keep, signal)
    if (this.#partner.moments === 'second') clearFirstMoment(received)
  }

  /**
   * How much of the way to the partner this site goes. The two shares are in inverse proportion to the weights, which keeps the
   * weighted sum, and no weight that a partner claims takes this one beyond `furthest`.
   */
  get share(): number {
    const [own, partner] = [this.#own.weight, this.#partner.weight]
    if (own === undefined || partner === undefined) return 1 / 2
    return partner * Math.min(1 / (own + partner), this.#site.furthest / Math.max(own, partner))
  }

  /** The larger weight over the smaller. */
  get imbalance(): number {
    const [own, partner] = [this.#own.weight, this.#partner.weight]
    return own && partner ? Math.max(own / partner, partner / own) : 1
  }

  /**
   * Mixes the moments of the last swap. Both sites compute the same difference from the codes that they sent, and add it with
   * opposite signs, so no gradient that came since is lost.
   */
  async mixMoments(partner: PeerId, view: View, agreed: number): Promise<void> {
    const [{ parameters }, { bounds, offset, length }] = [this.#c, this.#shards.get(view.shard)!]
    if (!this.#ownSize || this.#partner.moments === 'none') return
    const { moments, sent, received, decoder } = this.#room(length)
    const size = decoder.sizeOf(received)
    const [taken, given] = [factorsWithin(size, this.#own.bounds), factorsWithin(this.#ownSize, this.#partner.bounds)]
    // The further a site's moments are beyond the bound, the less they count.
    const second = agreed * Math.min(taken.second, given.second)
    const first = this.#own.moments === 'both' && this.#partner.moments === 'both' ? second : 0
    if (second === 0) return
    const step = (taken.first * size.step) / Math.sqrt(taken.second)
    const within = { second: taken.second * size.second, first: taken.first * size.first, step }
    bounds.onMixed(partner, within, second * (within.second - given.second * this.#ownSize.second))
    moments.first.fill(0)
    moments.second.fill(0)
    if (!parameters.addMoments) {
      decoder.add(received, taken, moments)
      return await parameters.mixMoments?.(offset, moments, { first, second })
    }
    decoder.add(received, { first: first * taken.first, second: second * taken.second }, moments)
    decoder.add(sent, { first: -first * given.first, second: -second * given.second }, moments)
    await parameters.addMoments(offset, moments)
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
    const { parameters } = this.#c
    const longest = Math.max(...this.#shards.values().map(shard => shard.length))
    const { buffer, byteOffset } = parameters.allocate(longest)
    return {
      moments: { first: parameters.allocate(longest), second: parameters.allocate(longest) },
      sent: new Uint8Array(buffer, byteOffset, 2 * longest),
      received: new Uint8Array(buffer, byteOffset + 2 * longest, 2 * longest),
      decoder: new MomentDecoder(parameters),
    }
  }
}

/** Copies, because a channel may keep or free what it is given. */
function* chunksOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.slice(at, at + CHUNK_BYTES)
}

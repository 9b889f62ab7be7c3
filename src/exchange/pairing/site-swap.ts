import * as z from 'zod'
import type { Shard } from '../../core/layout.ts'
import type { Moments } from '../../core/parameters.ts'
import { remember } from '../../core/remember.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { type Channel, type PeerId, receiveChunks } from '../../network/transport.ts'
import type { AveragerComponents, Contribution } from '../averager.ts'
import { decodeMoments, encodeMoments, type MomentSize, sizeOfMoments } from '../compression/moment-codes.ts'
import { sendChunks } from '../compression/streaming.ts'
import type { View } from './view.ts'

const header = z.object({
  weight: z.number().min(1e-30).max(1e30).optional(),
  moments: z.enum(['both', 'second', 'none']),
})

type Header = z.infer<typeof header>

const BYTES_PER_VALUE = { both: 2, second: 1, none: 0 }
const CHUNK_BYTES = 64 * 1024

/** Moments go with one in so many exchanges of a shard: more often gained nothing (docs/internals/decisions/unequal-sites.md). */
const MOMENTS_EVERY = 4

/** Reads in a row after which the optimizer probably has no moments, as plain SGD. Each costs twice the read of a shard. */
const EMPTY_READS = 8

/** Partners whose moments set the bound for another's. */
const REMEMBERED = 8

interface ShardMoments extends Shard {
  exchanges: number
  own?: MomentSize
  partners: Map<PeerId, MomentSize>
}

/** What sites with their own data send each other after their values: their weights in the mean, and their optimizers' moments. */
export class SiteSwap {
  readonly #c: Pick<AveragerComponents, 'parameters' | 'clock'>
  readonly #site: Contribution
  readonly #shards: ReadonlyMap<string, ShardMoments>
  #buffers: (Moments & Record<'sent' | 'received', Uint8Array<ArrayBuffer>>) | undefined
  #emptyReads = 0
  #own: Header = { moments: 'none' }
  #partner: Header = { moments: 'none' }

  constructor(components: Pick<AveragerComponents, 'parameters' | 'clock' | 'shards'>, site: Contribution) {
    this.#c = components
    this.#site = site
    this.#shards = new Map(
      components.shards.map(shard => [shard.name, { ...shard, exchanges: 0, partners: new Map() }]),
    )
  }

  /** Takes what `send` sends. May wait for the end of a step. */
  async prepare({ shard: name, draw }: View): Promise<void> {
    const { parameters } = this.#c
    const shard = this.#shards.get(name)!
    this.#own = { weight: this.#site.weight(), moments: 'none' }
    if (this.#site.moments === 'none' || draw !== undefined || !parameters.readMoments) return
    if ((shard.own || this.#emptyReads > EMPTY_READS) && ++shard.exchanges % MOMENTS_EVERY !== 0) return
    const { moments, sent } = this.#room(shard.length)
    this.#emptyReads = (await parameters.readMoments(shard.offset, moments)) ? 0 : this.#emptyReads + 1
    if (this.#emptyReads > 0) return
    encodeMoments(moments, sent)
    shard.own = sizeOfMoments(sent, shard.length)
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

  /** Mixes in the moments that came with the last swap, scaled down to the largest of any other site. */
  async mixMoments(partner: PeerId, view: View, share: number): Promise<void> {
    const { own, partners, offset, length } = this.#shards.get(view.shard)!
    const kinds = this.#partner.moments
    if (!own || kinds === 'none') return
    const { moments, received } = this.#room(length)
    const codes = received.subarray(0, BYTES_PER_VALUE[kinds] * length)
    const size = sizeOfMoments(codes, length)
    partners.delete(partner)
    // Any slack would compound: each exchange would raise the bound for the next.
    const factor = (key: keyof MomentSize): number =>
      Math.min(1, Math.max(own[key], ...partners.values().map(other => other[key])) / (size[key] || 1))
    const factors = { gradient: factor('gradient'), step: factor('step') }
    const taken = { gradient: size.gradient * factors.gradient, step: size.step * factors.step }
    remember(partners, partner, taken, REMEMBERED)
    decodeMoments(codes, moments, factors)
    await this.#c.parameters.mixMoments?.(offset, moments, { first: kinds === 'both' ? share : 0, second: share })
  }

  #room(length: number): { moments: Moments } & Record<'sent' | 'received', Uint8Array<ArrayBuffer>> {
    const longest = Math.max(...this.#shards.values().map(shard => shard.length))
    this.#buffers ??= {
      first: this.#c.parameters.allocate(longest),
      second: this.#c.parameters.allocate(longest),
      sent: new Uint8Array(2 * longest),
      received: new Uint8Array(2 * longest),
    }
    const { first, second, sent, received } = this.#buffers
    const moments = { first: first.subarray(0, length), second: second.subarray(0, length) }
    return { moments, sent: sent.subarray(0, 2 * length), received }
  }
}

/** Copies, because a channel may keep or free what it is given. */
function* chunksOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.slice(at, at + CHUNK_BYTES)
}

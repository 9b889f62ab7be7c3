import { MurmurError } from '../../core/errors.ts'
import { Condition } from '../../core/time/condition.ts'
import { MAX_PUBLISH_WINDOW_BYTES, type PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { codecs } from '../compression/codecs.ts'
import type { MomentSize } from '../compression/moment-codes.ts'
import { SiteMoments } from '../pairing/site-moments.ts'
import type { Link, Receipt } from './link.ts'
import {
  boundsKey,
  cutOf,
  encodeFragment,
  fragmentTopic,
  LAST_SEQUENCE,
  type Publication,
  publicationBytes,
} from './message.ts'
import type { Range } from './range.ts'

/** Bytes that may be unconfirmed, and the time that they should take: heartbeats queue behind them. */
const WINDOW = { mostBytes: MAX_PUBLISH_WINDOW_BYTES, ms: 1000 }

/** A receipt is awaited for this time, and for as long as the window's copies take at 256 kb/s, but for ten fragments at most. */
const RECEIPT = { ms: 15_000, bytesPerMs: 32, fragments: 10 }

/** Bytes that are coded between two turns of the event loop. */
const TURN_BYTES = 2 ** 20

/** This peer's publication, with what is needed to compare its neighbours' with it. */
export interface OwnPublication extends Publication {
  momentSize: MomentSize | undefined
  /** Local steps finished before the values were read. */
  step: number
}

/** Reads and codes this peer's ranges, and publishes them. Gossipsub drops what does not fit its queues, so they go in windows. */
export class Publisher {
  /** The bytes of all fragments so far, each counted once for every neighbour. */
  bytesSent = 0
  /** The number of publications so far. */
  count = 0
  /** Room for the values of a shard. It is free while no `read` is under way. */
  readonly values: Float32Array<SharedArrayBuffer>
  readonly #c: AveragerComponents
  readonly #fragmentBytes: number
  readonly #moments: SiteMoments
  readonly #changed: Condition
  /** The neighbours that confirmed their latest window. The others, which may be asleep, do not hold up the rest. */
  readonly #prompt = new WeakSet<Link>()
  #awaited: (Omit<Receipt, 'type'> & { links: Set<Link>; began: number; bytes: number }) | undefined
  /** The size of the next window, in fragments. */
  #window = 1

  /** @param longest the number of values in the longest shard, and in the longest range */
  constructor(components: AveragerComponents, fragmentBytes: number, longest: { shard: number; range: number }) {
    this.#c = components
    this.#fragmentBytes = fragmentBytes
    this.values = components.parameters.allocate(longest.shard)
    this.#moments = new SiteMoments(components.parameters, longest.range)
    this.#changed = new Condition(components.clock)
  }

  /** Makes the range's next publication, for which it may wait until a step ends. @throws MurmurError `VALUES_INVALID` */
  async read(range: Range, neighbours: readonly PeerId[]): Promise<OwnPublication> {
    const [{ contribution, clock }, { length }] = [this.#c, range.view]
    const shared = contribution?.moments ?? 'none'
    const values = this.values.subarray(0, length)
    // Asked for together, and the moments first, both are read at the end of the same step.
    const [moments, snapshot] = [this.#moments.read(range.moments, shared), range.view.snapshot(values)]
    await Promise.allSettled([moments, snapshot])
    const [momentSize, { step }] = [await moments, await snapshot]
    const readAt = clock.now()
    range.precision.onRead(values)
    const coded = { codec: range.precision.wanted ?? 'int8', length, moments: momentSize ? shared : 'none' } as const
    range.precision.wanted = undefined
    const content = new Uint8Array(publicationBytes(coded))
    let at = 0
    for (const chunk of codecs[coded.codec].encode(values)) {
      content.set(chunk, at)
      if ((at % TURN_BYTES) + chunk.length >= TURN_BYTES) await clock.turn()
      at += chunk.length
    }
    if (momentSize) content.set(this.#moments.codes(length).sent.subarray(0, content.length - at), at)
    const boundsFor = (peer: PeerId) => [boundsKey(peer), shortened(range.moments.bounds.for(peer, momentSize!))]
    range.sequence = Math.min(LAST_SEQUENCE, Math.max(range.sequence + 1, range.heard))
    range.latest = this.count++
    const { shard, start, sequence } = range
    const site = { weight: contribution?.weight(), bounds: momentSize && Object.fromEntries(neighbours.map(boundsFor)) }
    const header = { shard, start, sequence, readAt, degree: neighbours.length, ...coded, ...site }
    return { id: range.latest, header, content, momentSize, step }
  }

  /**
   * Sends a publication window by window. Resolves when the neighbours have confirmed the last window. @throws
   * MurmurError `TIMED_OUT` if none confirms one
   */
  async publish({ id, header, content }: Publication, links: readonly Link[], signal: AbortSignal): Promise<void> {
    const { transport, clock, run } = this.#c
    const { count, size } = cutOf(content.length, this.#fragmentBytes)
    for (let index = 0; index < count; ) {
      const [first, last, began] = [index, Math.min(count, index + this.#window) - 1, clock.now()]
      const bytes = (last + 1 - first) * size
      this.#awaited = { id, index: last, links: new Set(links.filter(link => link.isReady)), began, bytes }
      for (; index <= last; index++) {
        signal.throwIfAborted()
        const data = encodeFragment({
          ...{ id, index, bytes: content.length, content: content.subarray(index * size, (index + 1) * size) },
          ...(index === 0 && { header }),
          ...(index === last && { wantsReceipt: true }),
        })
        await transport.publish(fragmentTopic(run, transport.id), data)
        this.bytesSent += links.length * data.length
      }
      const copies = links.length * size * Math.min(RECEIPT.fragments, index - first)
      await this.#awaitReceipts(links, began + RECEIPT.ms + copies / RECEIPT.bytesPerMs, signal)
      const fitting = Math.min(2 * this.#window, ((index - first) * WINDOW.ms) / (clock.now() - began))
      this.#window = Math.max(1, Math.floor(Math.min(fitting, WINDOW.mostBytes / this.#fragmentBytes)))
    }
  }

  onReceipt(link: Link, { id, index }: Receipt): void {
    if (id !== this.#awaited?.id || index !== this.#awaited.index) return
    this.#prompt.add(link)
    const { links, bytes, began } = this.#awaited
    if (links.delete(link)) this.#c.onTransfer?.({ partner: link.peer, bytes, ms: this.#c.clock.now() - began })
    this.#changed.notifyAll()
  }

  onClosed(): void {
    this.#changed.notifyAll()
  }

  async #awaitReceipts(links: readonly Link[], end: number, signal: AbortSignal): Promise<void> {
    const [{ clock }, silent] = [this.#c, this.#awaited!.links]
    const isConfirmed = (): boolean => links.some(link => link.isReady && !silent.has(link))
    const holdsUp = (link: Link): boolean => link.isReady && (this.#prompt.has(link) || !isConfirmed())
    while (silent.values().some(holdsUp) && clock.now() < end && !signal.aborted)
      await this.#changed.wait(end - clock.now(), signal)
    signal.throwIfAborted()
    for (const link of silent) this.#prompt.delete(link)
    if (isConfirmed()) return
    this.#window = 1
    const code = links.some(link => link.isReady) ? 'TIMED_OUT' : 'CHANNEL_BROKEN'
    throw new MurmurError({ code, message: 'No neighbour has confirmed the fragments' })
  }
}

function shortened({ second, first, step }: MomentSize): MomentSize {
  const short = (size: number): number => Number(size.toPrecision(4))
  return { second: short(second), first: short(first), step: short(step) }
}

import type { ExchangeFailure } from '../../core/events/telemetry.ts'
import { remember } from '../../core/math/remember.ts'
import type { TopicValidator } from '../../network/transport.ts'
import type { Link } from './link.ts'
import {
  cutOf,
  decodeFragment,
  type Fragment,
  type Publication,
  type PublicationHeader,
  publicationBytes,
} from './message.ts'
import type { Received } from './mixer.ts'
import type { Range } from './range.ts'

/**
 * The most publications of a neighbour that are assembled at once. The end of one may be overtaken by the next one, but
 * not by two.
 */
const MOST_INCOMPLETE = 2

interface Incomplete {
  header?: PublicationHeader | undefined
  content: Uint8Array
  arrived: Set<number>
}

/** Puts one neighbour's publications together. Gossipsub may deliver their fragments in any order, or lose some. */
export class Assembly {
  readonly #fragmentBytes: number
  readonly #onLost: (id: number, header: PublicationHeader | undefined) => void
  readonly #incomplete = new Map<number, Incomplete>()

  /** @param onLost is told of each publication that is given up */
  constructor(fragmentBytes: number, onLost: (id: number, header: PublicationHeader | undefined) => void) {
    this.#fragmentBytes = fragmentBytes
    this.#onLost = onLost
  }

  /** Copies a fragment, whose `bytes` the caller has bounded. @returns the publication that it completes, if it does */
  add({ id, index, bytes, header, content }: Fragment): Publication | undefined {
    const publication = this.#incomplete.get(id) ?? this.#begin(id, bytes)
    if (publication.content.length !== bytes) return undefined
    const { count, size } = cutOf(bytes, this.#fragmentBytes)
    publication.content.set(content, index * size)
    publication.header ??= header
    if (publication.arrived.add(index).size < count) return undefined
    this.#incomplete.delete(id)
    return { id, header: publication.header!, content: publication.content }
  }

  #begin(id: number, bytes: number): Incomplete {
    const [oldest] = this.#incomplete
    if (oldest && this.#incomplete.size === MOST_INCOMPLETE) {
      this.#incomplete.delete(oldest[0])
      this.#onLost(oldest[0], oldest[1].header)
    }
    const publication = { content: new Uint8Array(bytes), arrived: new Set<number>() }
    this.#incomplete.set(id, publication)
    return publication
  }
}

/**
 * The most ranges of a neighbour that may wait for this peer's own. The oldest is dropped, since a newer version of it
 * will follow.
 */
const MOST_WAITING = 4

interface InboxInit {
  fragmentBytes: number
  /** The number of values in the longest range. */
  longest: number
  find(header: Pick<PublicationHeader, 'shard' | 'start'>): Range | undefined
  /** Called when a neighbour has begun a publication, and again when that is complete. */
  onNews(range: Range): void
  /** Called with each publication as soon as it is complete. */
  onComplete(received: Received): void
  /** Called with a complete publication that was dropped because too many wait. */
  onOverflow(dropped: Received): void
  onFailure(link: Link, failure: { id: number; shard: string | undefined; outcome: ExchangeFailure }): void
}

interface Sender {
  assembly: Assembly
  waiting: Map<Range, Received>
  /** The bytes that have arrived since `takeBytes`. */
  bytes: number
}

/** Checks and confirms the neighbours' fragments, and holds each neighbour's latest publication of a range until it is mixed. */
export class Inbox {
  readonly #init: InboxInit
  readonly #mostBytes: number
  readonly #senders = new Map<Link, Sender>()

  constructor(init: InboxInit) {
    this.#init = init
    this.#mostBytes = publicationBytes({ codec: 'float32', moments: 'both', length: init.longest })
  }

  receive(link: Link, data: Uint8Array): ReturnType<TopicValidator> {
    const fragment = decodeFragment(data, this.#init.fragmentBytes)
    const header = fragment?.header
    const range = header && this.#init.find(header)
    if (!fragment || (range && range.view.length !== header.length)) {
      this.#init.onFailure(link, { id: fragment?.id ?? 0, shard: range?.shard, outcome: 'invalid' })
      return 'reject'
    }
    const sender = this.#senderOf(link)
    sender.bytes += data.length
    if (fragment.wantsReceipt) link.send({ type: 'receipt', id: fragment.id, index: fragment.index })
    // In a split model, a neighbour may also publish shards that this peer does not host.
    if (fragment.bytes > this.#mostBytes || (header && !(range && header.readAt >= link.since))) return 'accept'
    if (range && header.sequence > range.heard) {
      range.heard = header.sequence
      this.#init.onNews(range)
    }
    const publication = sender.assembly.add(fragment)
    if (publication) this.#hold(sender, { ...publication, link })
    return 'accept'
  }

  peek(link: Link, range: Range): Received | undefined {
    return this.#senders.get(link)?.waiting.get(range)
  }

  /** The ranges of which some publication waits. */
  ranges(): Set<Range> {
    return new Set(this.#senders.values().flatMap(({ waiting }) => waiting.keys()))
  }

  remove(link: Link, range: Range): void {
    this.#senders.get(link)?.waiting.delete(range)
  }

  takeBytes(link: Link): number {
    const sender = this.#senders.get(link)
    const bytes = sender?.bytes ?? 0
    if (sender) sender.bytes = 0
    return bytes
  }

  forget(link: Link): void {
    this.#senders.delete(link)
  }

  #hold({ waiting }: Sender, received: Received): void {
    const range = this.#init.find(received.header)!
    this.#init.onComplete(received)
    if ((waiting.get(range)?.id ?? -1) > received.id) return
    const [oldest] = waiting
    remember(waiting, range, received, MOST_WAITING)
    if (oldest && !waiting.has(oldest[0])) this.#init.onOverflow(oldest[1])
    this.#init.onNews(range)
  }

  #senderOf(link: Link): Sender {
    const onLost = (id: number, header: PublicationHeader | undefined): void =>
      header && this.#init.onFailure(link, { id, shard: header.shard, outcome: 'broken' })
    const sender = this.#senders.get(link) ?? {
      assembly: new Assembly(this.#init.fragmentBytes, onLost),
      waiting: new Map(),
      bytes: 0,
    }
    this.#senders.set(link, sender)
    return sender
  }
}

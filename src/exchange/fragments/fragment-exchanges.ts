import { MurmurError } from '../../core/errors.ts'
import type { Shard } from '../../core/model/layout.ts'
import { Condition } from '../../core/time/condition.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import type { ExchangeContext, ExchangeProtocol, ExchangeResult, OpenExchange } from '../averaging/asynchronous.ts'
import { int8 } from '../compression/int8.ts'
import { failureOf } from '../failure.ts'
import { Damping } from './damping.ts'
import { Inbox } from './inbox.ts'
import {
  type DampingMessage,
  isVerdictOutcome,
  LINK_PROTOCOL,
  type Link,
  type LinkMessage,
  type Verdict,
} from './link.ts'
import { MAX_FRAGMENT_BYTES, type PublicationHeader } from './message.ts'
import { type Agreed, type Mixed, Mixer, type MixingSettings } from './mixer.ts'
import { Neighbourhood, type NeighbourListener } from './neighbourhood.ts'
import { type OwnPublication, Publisher } from './publisher.ts'
import { type Range, rangeLength, rangesOf } from './range.ts'
import { RangeExchange } from './range-exchange.ts'
import { Recorder } from './recorder.ts'

interface Settings extends MixingSettings {
  /** The most values in a fragment. */
  length: number
  /** Whether a publication holds only `length` values of its shard. */
  isSliced: boolean
  /** Lists the neighbours in the run's topology, after so many exchanges of the whole model. Absent without a topology. */
  graph: ((hosts: readonly PeerId[], round: number) => readonly PeerId[]) | undefined
}

/** An exchange waits so many milliseconds for links that are being opened, so that it does not leave out their neighbours. */
const CONNECTING_MS = 2000

/**
 * Averages through gossipsub. A peer publishes a range of its parameters when that is due, or when a neighbour has published a newer
 * one, and then mixes what the neighbours have published. docs/internals/protocol.md#fragments describes the messages.
 */
export class FragmentExchanges implements ExchangeProtocol {
  readonly answers: ExchangeProtocol['answers']
  readonly #c: AveragerComponents
  readonly #context: ExchangeContext
  readonly #settings: Settings
  readonly #neighbours: Neighbourhood
  readonly #publisher: Publisher
  readonly #inbox: Inbox
  readonly #damping: Damping | undefined
  readonly #mixer: Mixer
  readonly #recorder: Recorder
  readonly #linksChanged: Condition
  readonly #ranges = new Map<string, Range[]>()
  /** The ranges that a neighbour has published more recently than this peer, in the order in which it heard of them. */
  readonly #requested = new Set<Range>()
  readonly #exchanges = new Map<Range, RangeExchange>()
  /**
   * Each range's exchange before the latest, if that lacks a neighbour's publication. A neighbour on a slow uplink has
   * mixed this peer's long before its own arrives, and its steps would be lost if this peer did not do the same.
   */
  readonly #overtaken = new Map<Range, RangeExchange>()
  readonly #mixing = new Set<Promise<void>>()
  readonly #refused = new AbortController()
  /** The time that the latest publication took. */
  #travelMs = 0
  #hasExchanged = false
  /** The round whose neighbours this peer has. */
  #round = 0
  /** The exchanges that still wait for neighbours' publications. */
  readonly #collecting = new Set<Promise<unknown>>()

  constructor(components: AveragerComponents, context: ExchangeContext, settings: Settings) {
    const longest = { shard: context.longest, range: rangeLength(context.longest, mostValues(settings)) }
    const fragmentBytes = Math.min(MAX_FRAGMENT_BYTES, int8.encodedLength(settings.length))
    this.#c = components
    this.#context = context
    this.#settings = settings
    this.#linksChanged = new Condition(components.clock)
    this.#publisher = new Publisher(components, fragmentBytes, longest)
    this.#damping = settings.policy && new Damping(settings.policy, context)
    this.#mixer = new Mixer(components, context, settings, longest.range)
    this.#recorder = new Recorder(components, context.counters, link => this.#inbox.takeBytes(link))
    this.#inbox = new Inbox({
      fragmentBytes,
      longest: longest.range,
      find: header => this.#find(header),
      onNews: range => this.#onNews(range),
      onComplete: ({ link, header, content }) => {
        const ms = components.clock.now() - link.localTime(header.readAt)
        link.travelMs = ms
        components.onTransfer?.({ partner: link.peer, isInbound: true, bytes: content.length, ms })
      },
      onOverflow: dropped => this.#recorder.overflowed(dropped, this.#publisher.count),
      onFailure: (link, { id, shard = components.shards[0]!.name, outcome }) => {
        if (link.mayReport(this.#publisher.count)) this.#recorder.missed(link, { id, shard, ms: 0 }, outcome)
        if (outcome === 'invalid') link.close(new MurmurError({ code: 'MESSAGE_INVALID', message: 'Not a fragment' }))
      },
    })
    const listener: NeighbourListener = {
      onFragment: (link, data) => this.#inbox.receive(link, data),
      onMessage: (link, message) => this.#onMessage(link, message),
      onChange: () => this.#onLinksChanged(),
      onUnreachable: (peer, outcome, ms) =>
        this.#recorder.unreachable(peer, { id: 0, shard: components.shards[0]!.name, ms }, outcome),
      onClosed: link => this.#onClosed(link),
    }
    const { graph } = settings
    this.#neighbours = new Neighbourhood(components, listener, graph && (hosts => graph(hosts, this.#round)))
    this.answers = { [LINK_PROTOCOL.id]: channel => this.#neighbours.answer(channel) }
  }

  async begin(): Promise<void> {
    const { parameters, shards } = this.#c
    for (const shard of shards) {
      const values = this.#publisher.values.subarray(0, shard.length)
      await parameters.snapshot(shard.offset, values)
      const ranges = rangesOf(parameters, shard, values, mostValues(this.#settings))
      for (const { view, start } of ranges)
        this.#settings.trust?.begin(view, values.subarray(start, start + view.length))
      this.#ranges.set(shard.name, ranges)
    }
  }

  /** Ends all links at once. The rest of a publication is not sent, since nobody depends on it. */
  refuse(): void {
    this.#refused.abort(new MurmurError({ code: 'CANCELLED', message: 'this peer is stopping' }))
    this.#exchanges.clear()
    this.#overtaken.clear()
    this.#neighbours.leave()
  }

  async end(): Promise<void> {
    await Promise.all([this.#neighbours.ended(), ...this.#mixing])
  }

  *requested(): Iterable<string> {
    for (const { shard } of this.#requested) yield shard
  }

  /** Mixes what has arrived. Values only grow older by waiting for other neighbours beyond the end of a step. */
  onStep(): void {
    for (const exchange of this.#exchanges.values()) exchange.mixArrived()
  }

  async exchange(shard: Shard): Promise<ExchangeResult | OpenExchange> {
    const range = this.#nextRange(shard)
    if (!range) return { outcome: 'no-partner' }
    try {
      return await this.#exchange(range)
    } catch (error) {
      return { outcome: failureOf(error) }
    } finally {
      // A request that came during a successful publication is the only one that still stands.
      if (!this.#exchanges.has(range) || !this.#isRequested(range)) this.#requested.delete(range)
    }
  }

  async #exchange(range: Range): Promise<ExchangeResult | OpenExchange> {
    const [{ clock, partners, isHeld }, { signal }] = [this.#c, this.#refused]
    await this.#retire(range)
    if (isHeld?.()) return { outcome: 'no-partner' }
    // Neighbours with faster links may ask for more than this peer can afford. Its link then rests for half of the time.
    if (this.#requested.has(range) && this.#context.isOverdrawn()) await clock.sleep(this.#travelMs, signal)
    const links = await this.#linksFor(range.shard)
    if (links.length === 0) {
      const { chosen } = this.#neighbours
      return { outcome: partners(range.shard).some(peer => chosen.has(peer)) ? 'unreachable' : 'no-partner' }
    }
    const before = { threadMs: this.#threadMs(), bytes: this.#publisher.bytesSent }
    const own = await this.#publisher.read(
      range,
      links.map(({ peer }) => peer),
    )
    signal.throwIfAborted()
    const mix = (batch: readonly Agreed[]) => this.#mix(range, own, batch)
    const isOvertaken = (): boolean =>
      this.#requested.values().some(({ shard, heard, sequence }) => shard === range.shard && heard > sequence)
    const exchange = new RangeExchange(
      { clock, context: this.#context, inbox: this.#inbox, damping: this.#damping, mix, isOvertaken },
      range,
      own,
      links,
    )
    this.#exchanges.set(range, exchange)
    const collecting = exchange.collect(signal)
    this.#collecting.add(collecting)
    void collecting.then(() => this.#collecting.delete(collecting))
    const outcome = await this.#publisher.publish(own, links, signal).then((): ExchangeOutcome => 'ok', failureOf)
    exchange.onSent(outcome)
    const [bytesSent, ms] = [this.#publisher.bytesSent - before.bytes, clock.now() - own.header.readAt]
    const subject = { id: own.id, shard: range.shard, ms }
    this.#travelMs = ms
    this.#recorder.published(subject, outcome, bytesSent)
    const finish = (result: ExchangeResult): ExchangeResult => {
      // The neighbours' publications take the link as long again. Charging those as they come would let a flood silence this peer.
      const throughput = ms > 0 && outcome === 'ok' ? bytesSent / (2 * ms) : undefined
      this.#context.onBytes({
        bytesSent,
        bytesReceived: 0,
        throughput,
        processorMs: this.#threadMs() - before.threadMs,
      })
      this.#noteUnheard(exchange.unheard, { ...subject, ms: clock.now() - own.header.readAt }, result.outcome)
      return result
    }
    return { result: collecting.then(finish) }
  }

  /** Makes way for the range's next exchange, and resolves when the range may be read. */
  async #retire(range: Range): Promise<void> {
    const latest = this.#exchanges.get(range)
    this.#exchanges.delete(range)
    this.#overtaken.get(range)?.close()
    this.#overtaken.delete(range)
    if (latest?.unheard.some(({ isReady }) => isReady) && !this.#c.isHeld?.()) this.#overtaken.set(range, latest)
    else latest?.close()
    await latest?.settle()
  }

  /** Lets a shard's exchanges look for publications. An overtaken one goes first, since the latest would also take those of its number. */
  #notify(shard: string): void {
    for (const exchanges of [this.#overtaken, this.#exchanges])
      for (const [range, exchange] of exchanges) if (range.shard === shard) exchange.onNews()
  }

  #threadMs(): number {
    return this.#c.processorTime?.().thread ?? 0
  }

  async #linksFor(shard: string): Promise<Link[]> {
    const [{ clock }, neighbours, { signal }] = [this.#c, this.#neighbours, this.#refused]
    const former = await this.#redraw()
    neighbours.refresh(former)
    const isWorthWaiting = (): boolean =>
      neighbours.isConnecting &&
      (!this.#hasExchanged || former !== undefined || neighbours.linksFor(shard).length === 0)
    for (const end = clock.now() + CONNECTING_MS; isWorthWaiting() && clock.now() < end && !signal.aborted; )
      await this.#linksChanged.wait(end - clock.now(), signal)
    signal.throwIfAborted()
    const links = neighbours.linksFor(shard)
    this.#hasExchanged ||= links.length > 0
    return links
  }

  /**
   * Goes on to the topology's round that the publications have reached. Neighbours' sequence numbers follow each other, so
   * they agree on it without a message.
   * @returns the former neighbours, if this peer now has others
   */
  async #redraw(): Promise<ReadonlySet<PeerId> | undefined> {
    if (!this.#settings.graph) return undefined
    const sequences = [...this.#ranges.values()].flat().map(({ sequence }) => sequence)
    const round = sequences.reduce((least, sequence) => Math.min(least, sequence))
    if (round === this.#round) return undefined
    const before = this.#neighbours.chosen
    this.#round = round
    if (this.#neighbours.chosen.symmetricDifference(before).size === 0) return undefined
    // A former neighbour has mixed this peer's publication, so its own must be mixed before the link ends.
    await Promise.all(this.#collecting)
    return before
  }

  /** The range that neighbours wait for, or else the one that was published longest ago. */
  #nextRange({ name }: Shard): Range | undefined {
    const ranges = this.#ranges.get(name) ?? []
    const oldest = Math.min(...ranges.map(({ latest }) => latest))
    return (
      this.#requested.values().find(({ shard }) => shard === name) ?? ranges.find(({ latest }) => latest === oldest)
    )
  }

  #find({ shard, start }: Pick<PublicationHeader, 'shard' | 'start'>): Range | undefined {
    return this.#ranges.get(shard)?.find(range => range.start === start)
  }

  /**
   * Whether a neighbour waits for this peer's next publication of a range. A neighbour that is new, or has restarted,
   * counts from 1 again, and needs an answer all the same.
   */
  #isRequested(range: Range): boolean {
    const isUnanswered = (link: Link): boolean =>
      this.#inbox.peek(link, range) !== undefined && !this.#exchanges.get(range)?.includes(link)
    return range.heard > range.sequence || this.#neighbours.linksFor(range.shard).some(isUnanswered)
  }

  #onNews(range: Range): void {
    if (this.#isRequested(range)) this.#requested.add(range)
    this.#notify(range.shard)
    this.#context.wake()
  }

  #onMessage(link: Link, message: LinkMessage): void {
    if (message.type === 'receipt') this.#publisher.onReceipt(link, message)
    else if (message.type === 'damping') this.#onDamping(link, message)
    else this.#onVerdict(link, message)
  }

  #onDamping(link: Link, message: DampingMessage): void {
    const range = this.#find(message)
    if (!range) return
    range.damping.set(link.peer, message)
    this.#notify(range.shard)
  }

  #onVerdict(link: Link, verdict: Verdict): void {
    const range = this.#find(verdict)
    if (!range || !link.mayReport(this.#publisher.count)) return
    if (verdict.outcome !== 'ok') this.#recorder.refused(link, verdict)
    if (verdict.outcome !== 'too-stale') range.granted.set(link.peer, verdict.weight)
  }

  /**
   * Looks at all waiting publications again, because a new neighbour's first one may have overtaken its answer to the
   * ping.
   */
  #onLinksChanged(): void {
    this.#linksChanged.notifyAll()
    for (const range of this.#inbox.ranges()) this.#onNews(range)
  }

  #onClosed(link: Link): void {
    // A neighbour that has drawn others has mixed this peer's publication, and expects the same.
    if (this.#settings.graph) for (const exchange of this.#exchanges.values()) exchange.mixArrived(link)
    this.#inbox.forget(link)
    for (const { granted, damping } of [...this.#ranges.values()].flat()) {
      granted.delete(link.peer)
      damping.delete(link.peer)
    }
    for (const exchange of this.#exchanges.values()) exchange.onNews()
    this.#publisher.onClosed()
    this.#linksChanged.notifyAll()
  }

  #mix(range: Range, own: OwnPublication, batch: readonly Agreed[]): Promise<readonly Mixed[]> {
    const [{ clock, partners, reputation }, submitted] = [this.#c, Promise.withResolvers<readonly Mixed[]>()]
    // A neighbour may have turned out to hold another version of the model since the exchange began.
    const level = batch.filter(({ link }) => partners(range.shard).includes(link.peer))
    const mixing = this.#mixer.mix(range, own, level, submitted.resolve).then(results => {
      this.#mixing.delete(mixing)
      for (const mixed of results) {
        if (mixed.outcome === 'ok') reputation.delivered(mixed.received.link.peer)
        this.#recorder.mixed(mixed, clock.now() - own.header.readAt, range.share / own.header.degree)
      }
    })
    this.#mixing.add(mixing)
    return submitted.promise.then(results => {
      for (const mixed of results) sendVerdict(mixed)
      return results
    })
  }

  /**
   * Records the neighbours that an exchange did not hear from. One that is only slower than the others has not failed,
   * but one that never delivers must make room for another.
   */
  #noteUnheard(
    links: readonly Link[],
    subject: { id: number; shard: string; ms: number },
    outcome: ExchangeOutcome,
  ): void {
    const { clock, reputation } = this.#c
    for (const link of links.filter(({ isReady }) => isReady)) {
      if (outcome === 'timed-out') this.#recorder.missed(link, subject, outcome)
      const isUseless = !reputation.isProven(link.peer) && clock.now() - link.openedAt > this.#context.timeout
      if (isUseless && !reputation.isResting(link.peer)) reputation.failed(link.peer, 0)
    }
  }
}

const mostValues = ({ isSliced, length }: Settings): number => (isSliced ? length : Infinity)

/**
 * Tells a neighbour what became of its publication, by this peer's own judgement. If each repeated the other's weight,
 * both would stay at the lowest that either ever gave.
 */
function sendVerdict({ received: { link, id, header }, outcome, trusted }: Mixed): void {
  const own = outcome === 'too-far' && trusted > 0 ? 'ok' : outcome
  if (isVerdictOutcome(own))
    link.send({ type: 'verdict', id, shard: header.shard, start: header.start, outcome: own, weight: trusted })
}

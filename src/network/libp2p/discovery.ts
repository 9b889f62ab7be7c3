import type { PeerInfo } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import type { Multiaddr } from '@multiformats/multiaddr'
import { discard } from '../../core/debug-log.ts'
import { isErrorCode } from '../../core/errors.ts'
import type { Random } from '../../core/math/random.ts'
import { remember } from '../../core/math/remember.ts'
import { type Clock, systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { Problems } from '../problems.ts'
import { Quota } from '../quota.ts'
import { converse } from '../request.ts'
import type { PeerId, Transport } from '../transport.ts'
import { furthestFirst, isRelayed, isSecureWebSocket, MAX_ADDRESSES, usableAddresses } from './addresses.ts'
import { dialFailure, OTHER_PEER } from './failures.ts'
import type { MurmurNode } from './node.ts'
import { PastPeers } from './past-peers.ts'
import { answerWithPeers, askForPeers, type KnownPeer, MAX_PEERS, PEERS_PROTOCOL } from './peers-protocol.ts'

export interface DiscoveryInit {
  bootstrap: readonly { address: Multiaddr; peer?: PeerId }[]
  /** The number of neighbours to look for. */
  neighbours: number
  /** Milliseconds between questions, give or take a third. */
  intervalMs: number
  /** Whether a peer is a member of the run. @default all are members */
  isMember?(peer: PeerId): boolean
}

export interface DiscoveryComponents {
  node: MurmurNode
  transport: Transport
  random: Random
  clock?: Clock
  problems?: Problems
}

/** How often one peer may ask for others. Honest peers ask every few seconds, and at each new topic. */
const MOST_QUESTIONS = { most: 120, ms: 60_000 }

const DIAL_MS = 10_000
const ANSWER_MS = 10_000
const FIRST_RETRY_MS = 500
const LAST_RETRY_MS = 30_000
/**
 * A connection that lasts this long counts as steady. One that ended sooner may have been closed by a full node to make
 * room, so the next attempt waits longer.
 */
const STEADY_MS = 60_000

/** The largest number of peers without a connection whose addresses are remembered. Each takes up to 80 kB. */
const MOST_PAST_PEERS = 256

/** A peer that has some of the neighbours it wants dials a lost one once in so many intervals, since most have left for good. */
const RETURN_EVERY = 6

/** Finds neighbours: at bootstrap addresses, by multicast, and by asking connected peers. */
export class Discovery {
  readonly #node: MurmurNode
  readonly #transport: Transport
  readonly #random: Random
  readonly #clock: Clock
  readonly #problems: Problems | undefined
  readonly #init: DiscoveryInit
  readonly #running = new Set<Promise<void>>()
  #signal = AbortSignal.abort()
  readonly #asking = new Set<PeerId>()
  /**
   * Peers that were discovered but never connected. libp2p reports a peer only when it first finds it, so these stay
   * worth dialling.
   */
  readonly #unmet = new Map<PeerId, true>()
  /** Who last answered at each bootstrap address. */
  readonly #introducers = new Map<Multiaddr, PeerId>()

  constructor({ node, transport, random, clock, problems }: DiscoveryComponents, init: DiscoveryInit) {
    this.#node = node
    this.#transport = transport
    this.#random = random
    this.#clock = clock ?? systemClock
    this.#problems = problems
    this.#init = init
  }

  /**
   * Starts the search, which goes on in the background until the signal fires. It never fails for lack of other peers.
   */
  async start(signal: AbortSignal): Promise<void> {
    this.#signal = signal
    const questions = new Quota(this.#clock, MOST_QUESTIONS)
    await this.#transport.handle(PEERS_PROTOCOL.id, async (channel, over) => {
      if (!questions.admits(channel.peer)) throw new Error(`Peer ${channel.peer} asks too often`) // resets the stream
      await withDeadline(this.#clock, ANSWER_MS, 'A response to a discovery request', over, until =>
        answerWithPeers(channel, topics => this.#known(channel.peer, topics), until),
      )
    })
    const past = new PastPeers(MOST_PAST_PEERS, this.#init.isMember ?? (() => true))
    const unwatch = this.#transport.watch(({ peer, connected }) => {
      this.#unmet.delete(peer)
      const forgotten = connected ? past.returned(peer) : past.left(peer)
      if (forgotten) this.#run(this.#node.peerStore.delete(peerIdFromString(forgotten)))
    })
    signal.addEventListener('abort', unwatch, { once: true })
    const listening = { signal }
    // Multicast finds peers but dials none; the bootstrap addresses are dialled below.
    this.#node.addEventListener(
      'peer:discovery',
      ({ detail }) => this.#run(this.#onDiscovered(detail, signal)),
      listening,
    )
    this.#node.addEventListener(
      'peer:identify',
      ({ detail }) => {
        if (detail.protocols.includes(PEERS_PROTOCOL.id)) this.#run(this.#ask(detail.peerId.toString(), signal))
      },
      listening,
    )
    for (const each of this.#init.bootstrap) {
      if (each.peer !== this.#transport.id) this.#run(this.#stayConnected(each.address, signal))
    }
    this.#run(this.#askNowAndThen(signal))
  }

  /** Asks all connected peers at once instead of in turn, because there is a new topic. */
  seek(): void {
    for (const peer of this.#transport.connected()) this.#run(this.#ask(peer, this.#signal))
  }

  /** Resolves when all background tasks have ended. Call it after the signal of `start` has fired. */
  async stopped(): Promise<void> {
    await Promise.allSettled(this.#running)
  }

  #run(task: Promise<void>): void {
    // A failed task is tried again, or another peer makes up for it. Stopping ends all of them.
    const done = task.catch(discard('discovery')).finally(() => {
      this.#running.delete(done)
    })
    this.#running.add(done)
  }

  /**
   * Dials a bootstrap address until it answers, and again whenever the connection is lost. libp2p would dial it only
   * once.
   */
  async #stayConnected(address: Multiaddr, signal: AbortSignal): Promise<void> {
    for (let retryMs = FIRST_RETRY_MS; !signal.aborted; ) {
      try {
        const { remotePeer: id } = await this.#within(DIAL_MS, signal, until =>
          this.#node.dial(address, { signal: until }),
        )
        const peer = id.toString()
        this.#introducers.set(address, peer)
        // The tag guards the connection when others are pruned.
        await this.#node.peerStore.merge(id, { tags: { 'murmuration-bootstrap': { value: 100 } } })
        const since = this.#clock.now()
        await this.#untilLost(peer, signal)
        retryMs = this.#clock.now() - since < STEADY_MS ? Math.min(retryMs * 2, LAST_RETRY_MS) : FIRST_RETRY_MS
      } catch (error) {
        if (!signal.aborted) this.#explain(address, error)
        retryMs = Math.min(retryMs * 2, LAST_RETRY_MS)
      }
      await this.#clock.sleep(retryMs * (0.5 + this.#random.next()), signal)
    }
  }

  /**
   * Reports why a bootstrap address could not be reached, if a proxy or web server may be in the way. A peer that is
   * not up yet or has left is nothing unusual.
   */
  #explain(address: Multiaddr, error: unknown): void {
    if (isRelayed(address) || this.#transport.connected().length > 0) return
    const { message, details } = dialFailure(String(address), error)
    if (details.step !== 'peer' || details.reason === OTHER_PEER || isSecureWebSocket(address))
      this.#problems?.report('bootstrap-unreachable', message)
  }

  #untilLost(peer: PeerId, signal: AbortSignal): Promise<void> {
    return new Promise(resolve => {
      const done = () => {
        stop()
        signal.removeEventListener('abort', done)
        resolve()
      }
      const stop = this.#transport.watch(change => {
        if (change.peer === peer && !change.connected) done()
      })
      signal.addEventListener('abort', done)
      if (signal.aborted || !this.#transport.connected().includes(peer)) done()
    })
  }

  async #askNowAndThen(signal: AbortSignal): Promise<void> {
    for (let tick = 1; !signal.aborted; tick++) {
      await this.#clock.sleep(this.#init.intervalMs * (2 / 3 + (this.#random.next() * 2) / 3), signal)
      this.#run(this.#returnToKnown(tick, signal))
      const connected = this.#transport.connected()
      const introducers = [...this.#introducers.values()].filter(peer => connected.includes(peer))
      const asked = new Set([...introducers, ...this.#random.shuffle(connected).slice(0, 1)])
      for (const peer of asked) this.#run(this.#ask(peer, signal))
    }
  }

  /**
   * Dials former neighbours again. After a partition, no current neighbour knows the other side, and the peer by which
   * this one joined may be gone.
   */
  async #returnToKnown(tick: number, signal: AbortSignal): Promise<void> {
    const isAlone = this.#wanted() === this.#init.neighbours
    const wanted = isAlone ? this.#wanted() : Math.min(this.#wanted(), Number(tick % RETURN_EVERY === 0))
    if (wanted === 0) return
    const { isMember = () => true } = this.#init
    const connected = this.#transport.connected()
    const known = (await this.#node.peerStore.all()).map(({ id, addresses }) => ({
      id: id.toString(),
      addresses: addresses.map(({ multiaddr }) => multiaddr.toString()),
    }))
    const lost = this.#random.shuffle(
      known.filter(({ id }) => (isMember(id) || this.#unmet.has(id)) && !connected.includes(id)),
    )
    await Promise.allSettled(lost.slice(0, wanted).map(each => this.#connect(each, signal)))
  }

  /** Asks one peer for others and connects to as many of them as are still wanted. */
  async #ask(peer: PeerId, signal: AbortSignal): Promise<void> {
    if (this.#wanted() === 0 || this.#asking.has(peer)) return
    this.#asking.add(peer)
    try {
      const found = await converse(
        { transport: this.#transport, clock: this.#clock },
        PEERS_PROTOCOL,
        peer,
        signal,
        (channel, until) => askForPeers(channel, this.#node.services.pubsub.getTopics(), until),
      )
      const connected = new Set([this.#transport.id, ...this.#transport.connected()])
      const unknown = this.#random.shuffle(found.filter(each => !connected.has(each.id)))
      await Promise.allSettled(unknown.slice(0, this.#wanted()).map(each => this.#connect(each, signal)))
    } finally {
      this.#asking.delete(peer)
    }
  }

  async #connect({ id: peer, addresses: given }: KnownPeer, signal: AbortSignal): Promise<void> {
    const addresses = usableAddresses(peer, given)
    if (addresses.length === 0) return
    const id = peerIdFromString(peer)
    const stored = await this.#node.peerStore.has(id)
    const dial = (some: Multiaddr[]): Promise<unknown> =>
      this.#within(DIAL_MS, signal, until => this.#node.dial(some, { signal: until }))
    try {
      await dial(addresses).catch((error: unknown) => {
        // Addresses are tried in turn, and two behind a firewall use up the time before a relay is tried.
        const relayed = addresses.filter(isRelayed)
        if (relayed.length === 0 || !isErrorCode(error, 'TIMED_OUT')) throw error
        return dial(relayed)
      })
    } catch (error) {
      // libp2p remembers every peer it failed to reach: untrusted answers must not grow that memory.
      if (!stored) await this.#node.peerStore.delete(id)
      throw error
    }
  }

  async #onDiscovered(found: PeerInfo, signal: AbortSignal): Promise<void> {
    if (!this.#transport.connected().includes(String(found.id)))
      remember(this.#unmet, String(found.id), true, MAX_PEERS)
    const enough = this.#transport.connected().length >= this.#init.neighbours
    const wanted = this.#node.services.pubsub.getTopics().length === 0 ? !enough : this.#wanted() > 0
    if (!wanted || found.multiaddrs.length === 0) return
    await this.#connect({ id: found.id.toString(), addresses: found.multiaddrs.map(String) }, signal)
  }

  /**
   * The number of neighbours still missing. Peers of other runs do not count, and without a topic there is no run to
   * look for.
   */
  #wanted(): number {
    const topics = this.#node.services.pubsub.getTopics()
    if (topics.length === 0) return 0
    const listeners = this.#listeners(topics)
    const neighbours = this.#transport.connected().filter(peer => listeners.has(peer))
    return Math.max(0, this.#init.neighbours - neighbours.length)
  }

  #listeners(topics: readonly string[]): Set<PeerId> {
    const { isMember = () => true } = this.#init
    const subscribers = topics.flatMap(topic => this.#node.services.pubsub.getSubscribers(topic))
    return new Set(subscribers.map(String).filter(isMember))
  }

  /** Connected peers and where they can be dialled, in random order. */
  async #known(asker: PeerId, topics: readonly string[]): Promise<KnownPeer[]> {
    const listeners = this.#listeners(topics)
    const suits = (peer: PeerId) => peer !== asker && (topics.length === 0 || listeners.has(peer))
    const live = this.#transport.connected().filter(suits)
    const chosen = this.#random.shuffle(live).slice(0, MAX_PEERS)
    const known = await Promise.all(chosen.map(async id => ({ id, addresses: await this.#addressesOf(id) })))
    return known.filter(each => each.addresses.length > 0)
  }

  async #addressesOf(peer: PeerId): Promise<string[]> {
    // The store rejects for a peer that it does not know, which then simply has no addresses.
    const stored = await this.#node.peerStore.get(peerIdFromString(peer)).catch(() => undefined)
    const addresses = furthestFirst(stored?.addresses.map(each => each.multiaddr) ?? [])
    return addresses.slice(0, MAX_ADDRESSES).map(String)
  }

  #within<T>(ms: number, signal: AbortSignal, task: (until: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(this.#clock, ms, 'Finding peers', signal, task)
  }
}

import { MurmurError } from '../../core/errors.ts'
import type { Random } from '../../core/math/random.ts'
import type { Timer } from '../../core/time/clock.ts'
import type { Wire } from '../local-stream.ts'
import { LocalTransport, type Medium, type Published, pairName } from '../local-transport.ts'
import { ownerOf } from '../topics.ts'
import { DIRECT_HEAD_START_MS, type PeerId, type Transport } from '../transport.ts'
import { Flows } from './flows.ts'
import { LinkWire } from './link-wire.ts'
import type { Links } from './links.ts'
import { Mesh } from './mesh.ts'
import { OwnedTopics } from './owned-topics.ts'
import { chained, hopsOf, type Route, Routes } from './routes.ts'
import { type LinkTraffic, type PeerTraffic, TrafficLedger } from './traffic.ts'

export interface SimulatedNetworkComponents {
  time: Timer
  random: Random
  links: Links
}

export interface SimulatedNetworkInit {
  /**
   * The number of other peers that a peer connects to when it starts, and again when it has lost one. With 0, peers
   * reach only those that they dial or learn of. An integer >= 0. @default 4
   */
  neighbours?: number
  /** Whether a publisher sends to all its connections, as gossipsub does, and not only to its mesh. @default false */
  floodPublish?: boolean
  /** Bytes that each copy of a published message takes besides its content. @default 0 */
  envelopeBytes?: number
  /** Whether peers without a direct path connect through a neighbour, as real members do. @default true */
  relays?: boolean
}

/**
 * A network in virtual time, or in real time with modelled links. docs/internals/simulation.md says what is modelled and what is not. All chance comes from
 * the random port, one stream for each sender, so the same peers do the same on every machine.
 */
export interface SimulatedNetwork {
  /** Creates a new peer, or a new life of one that ended. Its address is `/simulated/<id>`. */
  transport(id: PeerId): Transport
  /** Breaks the connection between two peers; they have no direct path until `mend`, which also connects them again. */
  cut(a: PeerId, b: PeerId): void
  mend(a: PeerId, b: PeerId): void
  /** Puts a peer behind a firewall. From now on, and in its later lives, it has only the connections that it makes. */
  firewall(id: PeerId): void
  /** Peers of different groups have no direct path until `heal`; those in no group reach all. */
  partition(groups: readonly (readonly PeerId[])[]): void
  heal(): void
  /** Ends a peer at once, as SIGKILL would, after it sent `afterBytes` more bytes over streams. @default 0 */
  kill(id: PeerId, afterBytes?: number): void
  /** Bytes of a peer's lives so far; a live view. */
  traffic(id: PeerId): Readonly<PeerTraffic>
  /** Bytes of every pair that exchanged any. */
  linkTraffic(): LinkTraffic[]
}

/** @throws MurmurError `USAGE` */
export function simulatedNetwork(
  components: SimulatedNetworkComponents,
  init: SimulatedNetworkInit = {},
): SimulatedNetwork {
  const { neighbours = 4 } = init
  if (!Number.isInteger(neighbours) || neighbours < 0) {
    throw new MurmurError({
      code: 'USAGE',
      message: `Expected \`neighbours\` to be an integer >= 0, got ${neighbours}`,
      details: { neighbours },
    })
  }
  return new Network(components, { floodPublish: false, envelopeBytes: 0, relays: true, ...init, neighbours })
}

/** Milliseconds after which an attempt to connect over a cut link is given up. */
const DIAL_TIMEOUT = 5000

/** Round trips to ask a relay, and for the handshake through it. */
const RELAYED_TRIPS = 4

/** The shortest retransmission timeout, in milliseconds. RFC 6298 says 1 s; Linux uses this. */
const LEAST_RETRANSMISSION = 200

const PACKET_BYTES = 1460

/** A published message on its way. */
interface Spreading {
  readonly message: Published
  /** When each peer will first have it, and how to call that off; -Infinity once it has. */
  readonly reached: Map<PeerId, { at: number; cancel: () => void }>
}

const HAS_IT = { at: -Infinity, cancel: () => {} }

class Network implements SimulatedNetwork, Medium {
  readonly name = 'simulated'
  readonly #time: Timer
  readonly #random: Random
  readonly #links: Links
  readonly #neighbours: number
  readonly #gossip: Omit<Required<SimulatedNetworkInit>, 'neighbours' | 'relays'>
  readonly #relays: boolean
  readonly #routes = new Routes()
  readonly #flows: Flows
  readonly #mesh = new Mesh()
  readonly #owned: OwnedTopics
  readonly #ledger = new TrafficLedger()
  readonly #transports = new Map<PeerId, LocalTransport>()
  /** The running peers, in the order of their starts. */
  readonly #running: PeerId[] = []
  readonly #streams = new Map<PeerId, Random>()
  readonly #cuts = new Set<string>()
  readonly #firewalled = new Set<PeerId>()
  #groups = new Map<PeerId, number>()
  /** Pairs that were connected when they were parted. */
  readonly #parted = new Map<string, readonly [PeerId, PeerId]>()
  readonly #allowances = new Map<PeerId, number>()
  readonly #always = new AbortController().signal

  constructor(
    { time, random, links }: SimulatedNetworkComponents,
    { neighbours, relays, ...gossip }: Required<SimulatedNetworkInit>,
  ) {
    this.#time = time
    this.#random = random
    this.#links = links
    this.#neighbours = neighbours
    this.#gossip = gossip
    this.#relays = relays
    this.#flows = new Flows(time, links)
    this.#owned = new OwnedTopics({
      transportOf: peer => this.#transports.get(peer),
      wire: (from, to) => this.wire(from, to, 'published'),
      envelopeBytes: gossip.envelopeBytes,
    })
  }

  transport(id: PeerId): Transport {
    if (this.#transports.get(id)?.running) throw new Error(`Expected a new peer or one that ended, got ${id}`)
    const transport = new LocalTransport(id, this)
    this.#transports.set(id, transport)
    this.#allowances.delete(id)
    return transport
  }

  cut(a: PeerId, b: PeerId): void {
    this.#cuts.add(pairName(a, b))
    this.#separate(a, b)
  }

  mend(a: PeerId, b: PeerId): void {
    this.#cuts.delete(pairName(a, b))
    this.#rejoin()
  }

  firewall(id: PeerId): void {
    this.#firewalled.add(id)
  }

  partition(groups: readonly (readonly PeerId[])[]): void {
    this.#groups = new Map(groups.flatMap((group, i) => group.map(peer => [peer, i] as const)))
    for (const peer of this.#groups.keys()) {
      for (const other of this.#transports.get(peer)?.connected() ?? []) {
        if (this.#isParted(peer, other)) this.#separate(peer, other)
      }
    }
  }

  heal(): void {
    this.#groups = new Map()
    this.#rejoin()
  }

  kill(id: PeerId, afterBytes = 0): void {
    this.#allowances.set(id, afterBytes)
    this.#spend(id, 0)
  }

  traffic(id: PeerId): Readonly<PeerTraffic> {
    return this.#ledger.of(id)
  }

  linkTraffic(): LinkTraffic[] {
    return this.#ledger.links()
  }

  transports(): Iterable<LocalTransport> {
    return this.#transports.values()
  }

  reach(from: PeerId, to: PeerId): LocalTransport | undefined {
    const transport = this.#transports.get(to)
    return transport?.running && (!this.#isParted(from, to) || this.#routes.get(from, to) || this.#findRoute(from, to))
      ? transport
      : undefined
  }

  connects(from: PeerId, to: PeerId): boolean {
    return this.#isOpen(from, to) || this.#findRoute(from, to) !== undefined
  }

  introduces(): boolean {
    return this.#neighbours > 0
  }

  async delay(from: PeerId, to: PeerId, signal: AbortSignal): Promise<void> {
    await this.#time.sleep(this.#trip(from, to), signal)
  }

  /** Waits for TCP's three-way handshake and for noise's, a round trip each. yamux is agreed on within the latter. */
  async handshake(from: PeerId, to: PeerId, signal: AbortSignal): Promise<void> {
    if (!this.#isOpen(from, to)) return await this.#askRelay(from, to, signal)
    const answered = this.reach(from, to) !== undefined
    for (let trip = 0; trip < (answered ? 2 : 1); trip++) {
      await this.#time.sleep(this.#flight(from, to, 0) + this.#flight(to, from, 0), signal)
    }
  }

  notifyClose(from: PeerId, to: PeerId, arrive: () => void): void {
    this.#time.schedule(this.#time.now() + this.#trip(from, to), arrive)
  }

  wire(from: PeerId, to: PeerId, kind: keyof PeerTraffic = 'streams'): Wire {
    return hopsOf(this.#routes.get(from, to) ?? [from, to])
      .map(hop => this.#directWire(...hop, kind))
      .reduce(chained)
  }

  #directWire(from: PeerId, to: PeerId, kind: keyof PeerTraffic): Wire {
    return new LinkWire(
      {
        time: this.#time,
        flows: this.#flows,
        flight: (a, b, bytes) => this.#flight(a, b, bytes),
        allowance: peer => (kind === 'streams' ? this.#allowances.get(peer) : undefined) ?? Infinity,
        sent: (sender, receiver, bytes) => {
          this.#ledger.sent(kind, sender, receiver, bytes)
          if (kind === 'streams') this.#spend(sender, bytes)
        },
        received: (receiver, bytes) => this.#ledger.received(kind, receiver, bytes),
      },
      from,
      to,
    )
  }

  soon(task: () => void): void {
    this.#time.schedule(this.#time.now(), task)
  }

  started(transport: LocalTransport): void {
    this.#running.push(transport.id)
    for (let i = 0; i < this.#neighbours; i++) this.#connectToRandomPeer(transport)
    this.#dialOut()
  }

  stopped(transport: LocalTransport): void {
    this.#running.splice(this.#running.indexOf(transport.id), 1)
  }

  connected(a: LocalTransport, b: LocalTransport): void {
    // A peer that is reached through a relay dials back.
    const isDirect = this.#isOpen(a.id, b.id) || this.#isOpen(b.id, a.id)
    this.#routes.set(a.id, b.id, isDirect ? undefined : this.#findRoute(a.id, b.id))
    if (isDirect) this.#mesh.connected(a.id, b.id)
  }

  disconnected(transport: LocalTransport, peer: PeerId): void {
    this.#owned.disconnected(transport.id, peer)
    for (const [a, b] of this.#routes.ends([transport.id, peer])) {
      this.#loseRelayed(a, b)
      this.#loseRelayed(b, a)
    }
    const connections = this.#directPeers(transport.id)
    this.#mesh.disconnected(transport.id, peer, transport.running ? connections : [])
    if (transport.running && connections.length < this.#neighbours) this.#connectToRandomPeer(transport)
  }

  relay(via: LocalTransport, message: Published): void {
    if (this.#transports.has(ownerOf(message.topic))) this.#owned.publish(via, message)
    else this.#spread(via.id, via.id, { message, reached: new Map([[via.id, HAS_IT]]) })
  }

  #isOpen(from: PeerId, to: PeerId): boolean {
    return !this.#firewalled.has(to) && !this.#isParted(from, to)
  }

  #directPeers(id: PeerId): PeerId[] {
    return (this.#transports.get(id)?.connected() ?? []).filter(peer => !this.#routes.get(id, peer))
  }

  /** Finds the shortest route through a neighbour that is connected to the target. */
  #findRoute(from: PeerId, to: PeerId): Route | undefined {
    const isConnected = (a: PeerId, b: PeerId): boolean => this.#transports.get(a)?.connectionTo(b) !== undefined
    return (this.#relays ? this.#directPeers(from) : [])
      .filter(via => isConnected(via, to))
      .map(via => [from, ...(this.#routes.get(via, to) ?? [via, to])])
      .filter(route => hopsOf(route).every(([a, b]) => isConnected(a, b) && isConnected(b, a) && !this.#isParted(a, b)))
      .sort((a, b) => a.length - b.length)[0]
  }

  async #askRelay(from: PeerId, to: PeerId, signal: AbortSignal): Promise<void> {
    const route = this.#findRoute(from, to)
    if (!route) return await this.#time.sleep(DIAL_TIMEOUT, signal)
    if (signal !== this.#always) this.#connect(this.#transports.get(from), to) // it outlasts an impatient caller
    await this.#time.sleep(DIRECT_HEAD_START_MS + 2 * RELAYED_TRIPS * this.#trip(from, to, route), signal)
  }

  #loseRelayed(id: PeerId, peer: PeerId): void {
    const transport = this.#transports.get(id)
    const connection = transport?.connectionTo(peer)
    if (connection) this.notifyClose(peer, id, () => transport?.lose(peer, connection, 'has lost its relay'))
  }

  /** The milliseconds that an empty message takes. */
  #trip(from: PeerId, to: PeerId, route = this.#routes.get(from, to)): number {
    return route ? hopsOf(route).reduce((ms, hop) => ms + this.#flight(...hop, 0), 0) : this.#flight(from, to, 0)
  }

  #isParted(a: PeerId, b: PeerId): boolean {
    if (this.#cuts.size === 0 && this.#groups.size === 0) return false
    const [one, other] = [this.#groups.get(a), this.#groups.get(b)]
    return (one !== undefined && other !== undefined && one !== other) || this.#cuts.has(pairName(a, b))
  }

  #separate(a: PeerId, b: PeerId): void {
    const [one, other] = [this.#transports.get(a), this.#transports.get(b)]
    if (one?.connectionTo(b)) this.#parted.set(pairName(a, b), [a, b])
    one?.disconnect(b, 'was cut')
    other?.disconnect(a, 'was cut')
  }

  /** Reconnects peers that were parted, since real peers go on dialling those that they know. */
  #rejoin(): void {
    for (const [a, b] of this.#routes.ends()) {
      const [one, other] = [this.#transports.get(a)!, this.#transports.get(b)!]
      if (one.connectionTo(b) && (this.#isOpen(a, b) || this.#isOpen(b, a))) this.connected(one, other)
    }
    for (const [name, [a, b]] of this.#parted) {
      if (this.#isParted(a, b)) continue
      this.#parted.delete(name)
      this.#connect(this.#transports.get(a), b)
    }
    this.#dialOut()
  }

  /**
   * Connects peers behind firewalls to all that they can reach, since real ones go on trying the addresses that they
   * know.
   */
  #dialOut(): void {
    if (!this.introduces()) return
    for (const from of this.#firewalled)
      for (const to of this.#running) if (this.#isOpen(from, to)) this.#connect(this.#transports.get(from), to)
  }

  /** Connects a peer to one that it is not connected to, if there is any that it can reach: discovery is not modelled. */
  #connectToRandomPeer(transport: LocalTransport): void {
    const candidates = this.#running.filter(
      peer => peer !== transport.id && !transport.connectionTo(peer) && this.#isOpen(transport.id, peer),
    )
    if (candidates.length === 0) return
    this.#connect(transport, candidates[this.#streamOf(transport.id).integer(candidates.length)]!)
  }

  #connect(transport: LocalTransport | undefined, peer: PeerId): void {
    if (transport?.running) transport.dial(`/${this.name}/${peer}`, this.#always).catch(() => {}) // ended meanwhile
  }

  /** Counts bytes that left a peer, and ends it when its allowance is used up. */
  #spend(id: PeerId, bytes: number): void {
    const left = this.#allowances.get(id)
    if (left === undefined) return
    this.#allowances.set(id, left - bytes)
    if (left - bytes <= 0) this.#transports.get(id)?.end('was killed')
  }

  #streamOf(peer: PeerId): Random {
    const known = this.#streams.get(peer)
    if (known) return known
    const stream = this.#random.fork(peer)
    this.#streams.set(peer, stream)
    return stream
  }

  /**
   * Draws the time in flight: the latency with jitter, and a retransmission timeout for each time that a packet of the
   * bytes was lost.
   */
  #flight(from: PeerId, to: PeerId, bytes: number): number {
    const { loss } = this.#links
    let ms = this.#latency(from, to)
    if (loss > 0) {
      const stream = this.#streamOf(from)
      const timeout = Math.max(LEAST_RETRANSMISSION, 4 * this.#links.latency(from, to))
      const packets = Math.max(1, Math.ceil(bytes / PACKET_BYTES))
      for (let lost = 1 - (1 - loss) ** packets; stream.next() < lost; lost = loss) ms += timeout
    }
    return ms
  }

  /** Sends a message to the neighbours of a peer that has it. A neighbour that gets it sooner from elsewhere costs no event. */
  #spread(via: PeerId, source: PeerId, spreading: Spreading): void {
    const { message, reached } = spreading
    const bytes = message.data.byteLength + this.#gossip.envelopeBytes
    const floods = this.#gossip.floodPublish && via === message.from
    for (const to of floods ? this.#directPeers(via) : this.#mesh.of(via)) {
      if (to === source || to === message.from || this.#isParted(via, to)) continue
      // Copies for peers that have not subscribed cost nothing, since gossipsub sends none.
      const paid = this.#transports.get(to)?.hears(message.topic) ? bytes : 0
      this.#ledger.sent('published', via, to, paid)
      // A lost copy is not sent again: another neighbour sends one.
      if (this.#links.loss > 0 && this.#streamOf(via).next() < this.#links.loss) continue
      this.#ledger.received('published', to, paid)
      const at = this.#time.now() + bytes / this.#flows.share(via, to) + this.#latency(via, to)
      const expected = reached.get(to)
      if (expected && at >= expected.at) continue
      expected?.cancel()
      reached.set(to, { at, cancel: this.#time.schedule(at, () => this.#arrive(via, to, spreading)) })
    }
  }

  #latency(from: PeerId, to: PeerId): number {
    const { jitter } = this.#links
    const latency = this.#links.latency(from, to)
    return jitter > 0 ? latency * Math.exp(jitter * this.#streamOf(from).normal() - (jitter * jitter) / 2) : latency
  }

  #arrive(via: PeerId, to: PeerId, spreading: Spreading): void {
    const transport = this.reach(via, to)
    if (!transport) return void spreading.reached.delete(to)
    spreading.reached.set(to, HAS_IT)
    if (transport.deliver(spreading.message) === 'accept') this.#spread(to, via, spreading)
  }
}

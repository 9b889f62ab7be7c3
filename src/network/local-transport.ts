import { discard } from '../core/debug-log.ts'
import { asError, MurmurError } from '../core/errors.ts'
import { FramedChannel } from './framed-channel.ts'
import { type LocalEnd, localStream, type Wire } from './local-stream.ts'
import { protocolMismatch } from './protocol-mismatch.ts'
import { ownerOf, requireAtMost } from './topics.ts'
import {
  type Channel,
  type ChannelHandler,
  type ConnectionChange,
  MAX_CARRIED_BYTES,
  type PeerId,
  type TopicValidator,
  type Transport,
} from './transport.ts'

/** What carries everything between the transports of one process: at once, or in virtual time. */
export interface Medium {
  /** The medium's name. Addresses are `/<name>/<peer id>`. */
  readonly name: string
  transports(): Iterable<LocalTransport>
  /** The transport of that peer, if it runs and a message from `from` would reach it. */
  reach(from: PeerId, to: PeerId): LocalTransport | undefined
  /** Whether `from` knows the address of `to` without having learned it. */
  introduces(from: PeerId, to: PeerId): boolean
  /** Whether `from` could make a new connection to `to`. @default wherever `reach` leads */
  connects?(from: PeerId, to: PeerId): boolean
  /** Resolves when an empty message would have arrived, whether or not the peer runs. */
  delay(from: PeerId, to: PeerId, signal: AbortSignal): Promise<void>
  /** Resolves when the handshake of a first connection would be over. */
  handshake(from: PeerId, to: PeerId, signal: AbortSignal): Promise<void>
  /** Calls `arrive` when the end of a connection is noticed at the other side. */
  notifyClose(from: PeerId, to: PeerId, arrive: () => void): void
  /** Creates one direction of a new stream. */
  wire(from: PeerId, to: PeerId): Wire
  /** Runs a task as soon as possible, but not within the caller. */
  soon(task: () => void): void
  started(transport: LocalTransport): void
  stopped(transport: LocalTransport): void
  connected(a: LocalTransport, b: LocalTransport): void
  disconnected(transport: LocalTransport, peer: PeerId): void
  /** Passes a message on to the neighbours of `via`. */
  relay(via: LocalTransport, message: Published): void
}

export interface Published {
  readonly from: PeerId
  readonly topic: string
  readonly data: Uint8Array
}

/** One side of a connection: its streams. */
type Connection = Set<LocalEnd>

/** A peer of a network within one process. Errors are those of the real mesh. */
export class LocalTransport implements Transport {
  readonly id: PeerId
  readonly #medium: Medium
  readonly #handlers = new Map<string, ChannelHandler>()
  readonly #topics = new Map<string, TopicValidator>()
  readonly #connections = new Map<PeerId, Connection>()
  readonly #known = new Set<PeerId>()
  /** The owners of topics to which a connection is being made. */
  readonly #sought = new Set<PeerId>()
  readonly #listeners = new Set<(change: ConnectionChange) => void>()
  #stopping = new AbortController()
  running = false

  constructor(id: PeerId, medium: Medium) {
    this.id = id
    this.#medium = medium
  }

  addresses(): string[] {
    return this.running ? [this.#addressOf(this.id)] : []
  }

  async start(): Promise<void> {
    if (this.running) return
    this.#stopping = new AbortController()
    this.running = true
    this.#medium.started(this)
  }

  async stop(): Promise<void> {
    this.end('was closed by a peer that stopped')
  }

  /** Leaves the network at once. The others notice it in the same way whether it stopped or was killed. */
  end(how: string): void {
    if (!this.running) return
    this.running = false
    for (const [peer, own] of this.#connections) {
      const theirs = this.#medium.reach(this.id, peer)?.connectionTo(this.id)
      this.#drop(peer, own, how)
      this.#medium.notifyClose(this.id, peer, () => {
        if (theirs) this.#medium.reach(this.id, peer)?.lose(this.id, theirs, how)
      })
    }
    this.#medium.stopped(this)
    this.#stopping.abort(stopped())
  }

  async dial(address: string, signal: AbortSignal): Promise<PeerId> {
    const prefix = this.#addressOf('')
    const peer = address.startsWith(prefix) ? address.slice(prefix.length) : ''
    if (!peer) {
      throw new MurmurError({
        code: 'INVITATION_MALFORMED',
        message: `Expected an address such as ${this.#addressOf('peer-1')}, got ${JSON.stringify(address)}`,
      })
    }
    await this.#connect(peer, address, signal)
    return peer
  }

  async learn(peer: PeerId, addresses: readonly string[]): Promise<void> {
    if (addresses.includes(this.#addressOf(peer))) this.#known.add(peer)
  }

  connected(): PeerId[] {
    return [...this.#connections.keys()]
  }

  connectionTo(peer: PeerId): Connection | undefined {
    return this.#connections.get(peer)
  }

  async open(peer: PeerId, protocol: string, signal: AbortSignal): Promise<Channel> {
    this.#throwIfOver(signal)
    const target = `peer ${peer}`
    if (!this.#connections.has(peer) && !this.#known.has(peer) && !this.#medium.introduces(this.id, peer)) {
      throw unreachable(target, 'its address is unknown')
    }
    await this.#connect(peer, target, signal)
    await this.#delay(this.id, peer, signal)
    const remote = this.#remote(peer, target)
    const handler = remote.#handlers.get(protocol)
    if (!handler) {
      await this.#delay(peer, this.id, signal)
      throw protocolMismatch(peer, protocol, [...remote.#handlers.keys()])
    }
    const [near, far] = this.#stream(remote)
    void remote.#answer(handler, this.id, far)
    try {
      await this.#delay(peer, this.id, signal)
    } catch (error) {
      near.abort(asError(error))
      throw error
    }
    return new FramedChannel(peer, this.#addressOf(peer), near)
  }

  async handle(protocol: string, handler: ChannelHandler): Promise<void> {
    if (this.#handlers.has(protocol)) throw new Error(`Expected one handler for ${protocol}, got a second`)
    this.#handlers.set(protocol, handler)
  }

  async publish(topic: string, data: Uint8Array): Promise<void> {
    this.#stopping.signal.throwIfAborted()
    requireAtMost(MAX_CARRIED_BYTES, topic, data)
    // Real subscribers try again on a timer, with which virtual time would never be idle.
    if (ownerOf(topic) === this.id) for (const each of this.#medium.transports()) each.#seekOwner(topic)
    this.#medium.relay(this, { from: this.id, topic, data: data.slice() })
  }

  async subscribe(topic: string, validate: TopicValidator): Promise<void> {
    this.#topics.set(topic, validate)
    this.#seekOwner(topic)
  }

  hears(topic: string): boolean {
    return this.#topics.has(topic)
  }

  #seekOwner(topic: string): void {
    const owner = ownerOf(topic)
    const isWanted = this.running && this.hears(topic) && owner !== this.id && !this.#connections.has(owner)
    if (!isWanted || this.#sought.has(owner) || !this.#medium.reach(this.id, owner)) return
    if (!this.#known.has(owner) && !this.#medium.introduces(this.id, owner)) return
    this.#sought.add(owner)
    this.#connect(owner, `peer ${owner}`, this.#stopping.signal)
      .catch(discard("connecting to a topic's owner"))
      .finally(() => this.#sought.delete(owner))
  }

  async unsubscribe(topic: string): Promise<void> {
    this.#topics.delete(topic)
  }

  watch(listener: (change: ConnectionChange) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /**
   * Delivers a published message, and returns the validator's verdict; undefined if this peer has not subscribed. Call
   * it once for each message.
   */
  deliver(message: Published): ReturnType<TopicValidator> | undefined {
    return this.#topics.get(message.topic)?.(message.from, message.data)
  }

  /** Drops the connection to a peer, and breaks its streams. */
  disconnect(peer: PeerId, how: string): void {
    const connection = this.#connections.get(peer)
    if (connection) this.#drop(peer, connection, how)
  }

  /** Drops a connection like `disconnect`, unless a newer one has replaced it. */
  lose(peer: PeerId, connection: Connection, how: string): void {
    if (this.#connections.get(peer) === connection) this.#drop(peer, connection, how)
  }

  #drop(peer: PeerId, connection: Connection, how: string): void {
    this.#connections.delete(peer)
    for (const stream of connection) stream.break(how)
    this.#notify({ peer, connected: false })
    this.#medium.disconnected(this, peer)
  }

  async #connect(peer: PeerId, target: string, signal: AbortSignal): Promise<void> {
    this.#throwIfOver(signal)
    if (peer === this.id) throw unreachable(target, 'it is this peer')
    if (this.#isConnectedTo(peer)) return
    await this.#medium.handshake(this.id, peer, signal)
    this.#throwIfOver(signal)
    if (this.#isConnectedTo(peer)) return // by the other side, meanwhile
    const remote = this.#medium.reach(this.id, peer)
    if (!remote || this.#medium.connects?.(this.id, peer) === false) throw unreachable(target, 'no answer')
    // Either side may still believe in a connection to an earlier life of the other.
    this.disconnect(peer, 'was replaced')
    remote.disconnect(this.id, 'was replaced')
    this.#connections.set(peer, new Set())
    remote.#connections.set(this.id, new Set())
    this.#notify({ peer, connected: true })
    remote.#notify({ peer: this.id, connected: true })
    this.#medium.connected(this, remote)
  }

  #isConnectedTo(peer: PeerId): boolean {
    const remote = this.#medium.reach(this.id, peer)
    return this.#connections.has(peer) && remote?.connectionTo(this.id) !== undefined
  }

  async #delay(from: PeerId, to: PeerId, signal: AbortSignal): Promise<void> {
    await this.#medium.delay(from, to, signal)
    this.#throwIfOver(signal)
  }

  #remote(peer: PeerId, target: string): LocalTransport {
    const remote = this.#medium.reach(this.id, peer)
    if (!remote || !this.#isConnectedTo(peer)) throw unreachable(target, 'the connection was lost')
    return remote
  }

  #stream(remote: LocalTransport): [LocalEnd, LocalEnd] {
    const there = this.#medium.wire(this.id, remote.id)
    const back = this.#medium.wire(remote.id, this.id)
    const [near, far] = localStream(this.id, remote.id, there, back)
    this.#track(remote.id, near)
    remote.#track(this.id, far)
    return [near, far]
  }

  async #answer(handler: ChannelHandler, peer: PeerId, end: LocalEnd): Promise<void> {
    try {
      await handler(
        new FramedChannel(peer, this.#addressOf(peer), end),
        AbortSignal.any([end.broken, this.#stopping.signal]),
      )
      await end.release()
    } catch (error) {
      end.abort(asError(error))
    }
  }

  #track(peer: PeerId, end: LocalEnd): void {
    const streams = this.#connections.get(peer)
    streams?.add(end)
    end.whenOver(() => streams?.delete(end))
  }

  #notify(change: ConnectionChange): void {
    this.#medium.soon(() => {
      for (const listener of this.#listeners) listener(change)
    })
  }

  #throwIfOver(signal: AbortSignal): void {
    signal.throwIfAborted()
    if (!this.running) throw stopped()
  }

  #addressOf(peer: PeerId): string {
    return `/${this.#medium.name}/${peer}`
  }
}

/** A name for a pair of peers that does not depend on their order. */
export function pairName(a: PeerId, b: PeerId): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`
}

function stopped(): MurmurError {
  return new MurmurError({ code: 'CANCELLED', message: 'The transport was stopped' })
}

function unreachable(target: string, reason: string): MurmurError {
  return new MurmurError({
    code: 'PEER_UNREACHABLE',
    message: `Could not reach ${target}: ${reason}`,
    details: { address: target, reason },
  })
}

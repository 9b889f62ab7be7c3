/**
 * The network as a port. `libp2p/` is the real mesh, `memory.ts` the same within one process; a simulation is a third
 * implementation. One compliance suite holds them all to this page.
 */

import type { NetworkProblem } from './problems.ts'

/** A peer's identity in its printable form. For libp2p: the base58 peer id. */
export type PeerId = string

/** How bytes travel to a peer: straight to its host, or through a relay. */
export type NetworkPath = 'direct' | 'relayed'

export interface Transport {
  readonly id: PeerId
  /** Signs and verifies messages that other peers pass on. Absent within one process, where ids are not keys. */
  readonly signatures?: Signatures | undefined
  /** The organizer's signed orders. Absent in a public run, which has no key. */
  readonly orders?: RunOrders | undefined
  /** Addresses others can dial, most specific first. Empty before `start`. */
  addresses(): string[]
  /**
   * Resolves with this peer's addresses through bootstrap nodes on other machines, after waiting a few seconds for one
   * to relay. @default none
   */
  relayedAddresses?(signal: AbortSignal): Promise<string[]>
  start(): Promise<void>
  /** Closes every connection and releases everything. Further calls do nothing. */
  stop(): Promise<void>
  /** Connects to an address. @throws MurmurError `PEER_UNREACHABLE`, `INVITATION_MALFORMED` */
  dial(address: string, signal: AbortSignal): Promise<PeerId>
  /**
   * Remembers where a peer may be dialled, so that `open` works without a connection. Only a few addresses of each peer
   * are stored.
   */
  learn(peer: PeerId, addresses: readonly string[]): Promise<void>
  /** Peers with an open connection. */
  connected(): PeerId[]
  /** The path that a new stream to the peer would take; undefined without a connection. @default unknown */
  pathTo?(peer: PeerId): NetworkPath | undefined
  /**
   * Opens a stream, connecting first if need be.
   * @param expectedBytes about how many bytes the stream will carry, since a network may have a faster way for many.
   * @default 0, for few
   * @throws MurmurError `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`
   */
  open(peer: PeerId, protocol: string, signal: AbortSignal, expectedBytes?: number): Promise<Channel>
  /**
   * Registers the handler of a protocol. Call it only once for each protocol. A handler that throws resets its stream
   * and nothing else; the channel is closed when it returns.
   */
  handle(protocol: string, handler: ChannelHandler): Promise<void>
  /** Publishes at most `MAX_PUBLISH_BYTES` to a topic's subscribers. It is no error if there are none. */
  publish(topic: string, data: Uint8Array): Promise<void>
  /**
   * Receives a topic's messages. The validator decides whether a message is relayed; it must not throw and runs once per
   * message. Own messages are not received.
   *
   * A topic that ends in `/<peer id>` is that peer's own, and suits bulk data: subscribers connect to that peer, and relay its messages
   * only to those that it does not reach. As with streams, the owner can therefore tell different subscribers different things.
   */
  subscribe(topic: string, validate: TopicValidator): Promise<void>
  /** Leaves a topic, if subscribed: its validator is not called again. The topic can be subscribed anew. @default the subscription stays */
  unsubscribe?(topic: string): Promise<void>
  /** Calls back on every first connection to and last disconnection from a peer. Returns a function that stops it. */
  watch(listener: (change: ConnectionChange) => void): () => void
  /** Calls back with each problem, past or to come. Returns a function that stops it. @default there are none */
  watchProblems?(listener: (problem: NetworkProblem) => void): () => void
}

/** What the holder of the run's key has signed, as far as it has reached this peer. */
interface RunOrders {
  hasEnded(): boolean
  isRemoved(peer: PeerId): boolean
  /** The highest counter among the rollback orders that this peer holds. */
  rollbacks?(): number
  /** The number of orders to reset this stage, slice or expert. */
  resets?(part: string): number
  /** The name of the model that the latest rollback order returns to. */
  rollbackTarget?(): string | undefined
  /** Calls back with each new order. Returns a function that stops it. */
  watch(listener: () => void): () => void
}

interface Signatures {
  /** Signs data with this peer's identity. */
  sign(data: Uint8Array): Promise<Uint8Array>
  /** Checks a peer's signature. It never rejects. */
  verify(peer: PeerId, data: Uint8Array, signature: Uint8Array): Promise<boolean>
}

export interface ConnectionChange {
  peer: PeerId
  connected: boolean
}

export type TopicValidator = (from: PeerId, data: Uint8Array) => 'accept' | 'ignore' | 'reject'

export type ChannelHandler = (channel: Channel, signal: AbortSignal) => Promise<void>

/** Takes bytes that arrived. It must not hold on to the chunk, whose memory may be freed when it returns. */
export type TakeChunk = (chunk: Uint8Array) => void

/**
 * A bidirectional stream to one peer. Messages are length-prefixed; bulk bytes are raw, their number agreed on in a
 * message before. Both kinds may follow each other in any order.
 */
export interface Channel {
  readonly peer: PeerId
  /** Where the connection leads to or comes from: for libp2p a multiaddr. */
  readonly address: string
  /** Bytes handed to and taken from the stream so far, framing included. */
  readonly bytesSent: number
  readonly bytesReceived: number
  /** Whether `sendBulk` copies each chunk as it takes it. Chunks may then be in shared memory, and change or be freed afterwards. @default false */
  readonly copiesChunks?: boolean
  /** Sends one message of at most `MAX_MESSAGE_BYTES`. */
  send(message: Uint8Array, signal: AbortSignal): Promise<void>
  /** Receives the next message. @throws MurmurError `MESSAGE_INVALID` if it is longer than `MAX_MESSAGE_BYTES` */
  receive(signal: AbortSignal): Promise<Uint8Array>
  /**
   * Sends raw bytes with back-pressure: takes the next chunk only when the stream has room. Chunks must not be changed
   * after they were yielded, but see `copiesChunks`.
   */
  sendBulk(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>
  /** Yields exactly `length` raw bytes in chunks of any size; the reader's pace is the sender's. */
  receiveBulk(length: number, signal: AbortSignal): AsyncGenerator<Uint8Array>
  /**
   * Hands exactly `length` raw bytes to a reader that never waits, without a promise for each chunk. Rejects with what
   * `take` throws. Call it through `receiveChunks`.
   */
  receiveEach?(length: number, take: TakeChunk, signal: AbortSignal): Promise<void>
  /** Ends this side after the bytes sent so far. */
  close(): Promise<void>
  /** Resets both directions at once. */
  abort(error: Error): void
}

/** Milliseconds for which a peer's own addresses may be silent before other members are asked to relay. */
export const DIRECT_HEAD_START_MS = 600

/** Largest control message, in bytes. */
export const MAX_MESSAGE_BYTES = 64 * 1024

/** Largest published message, in bytes. The other limits of gossip follow from it. */
export const MAX_PUBLISH_BYTES = 64 * 1024

/** What a network carries of one message: a private run puts the author's credential in front, whose length fits in one byte. */
export const MAX_CARRIED_BYTES = MAX_PUBLISH_BYTES + 255

/** Bytes that a publisher may send before it waits for its subscribers. `publish` itself never waits for them. */
export const MAX_PUBLISH_WINDOW_BYTES = 16 * MAX_PUBLISH_BYTES

/** Bytes of gossip that may wait for one peer. A subscriber that falls further behind misses messages. */
export const MAX_QUEUED_GOSSIP_BYTES = 4 * MAX_PUBLISH_WINDOW_BYTES

/** Hands exactly `length` raw bytes to `take`, in the fastest way that the channel has. */
export async function receiveChunks(
  channel: Channel,
  length: number,
  take: TakeChunk,
  signal: AbortSignal,
): Promise<void> {
  if (channel.receiveEach) return await channel.receiveEach(length, take, signal)
  for await (const chunk of channel.receiveBulk(length, signal)) take(chunk)
}

/** Receives exactly `length` raw bytes into a new buffer. */
export async function receiveBytes(
  channel: Channel,
  length: number,
  signal: AbortSignal,
): Promise<Uint8Array<ArrayBuffer>> {
  const bytes = new Uint8Array(length)
  let at = 0
  const store = (chunk: Uint8Array): void => {
    bytes.set(chunk, at)
    at += chunk.length
  }
  await receiveChunks(channel, length, store, signal)
  return bytes
}

import { discard } from '../../core/debug-log.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable, withDeadline } from '../../core/time/deadline.ts'
import { type Channel, type PeerId, receiveChunks } from '../../network/transport.ts'
import { wireFormat } from '../compression/wire-format.ts'
import {
  channelBroken,
  type MessageSubject,
  OutgoingStreams,
  type OutgoingStreamsComponents,
  type OutgoingStreamsInit,
} from './outgoing-streams.ts'
import { type MessageHeader, receiveHeader, sendAnswer } from './round-message.ts'

export interface MailboxInit extends OutgoingStreamsInit {
  /** Largest number of values of a message. */
  longest: number
  /** Milliseconds for which a message may wait to be asked for. */
  patience: number
  /** The clock that measures `patience`. @default the ordinary clock */
  stall?: Pick<Clock, 'sleep'>
  /** Called when a peer says that values are arriving there. */
  onProgress?(peer: PeerId): void
}

/** Thrown when another peer has gone on to a later averaging round, so that its messages for this one will not come. */
export class LaterRound extends Error {
  override readonly name = 'LaterRound'
  readonly round: number

  constructor(peer: PeerId, round: number) {
    super(`Peer ${peer} is in round ${round}`)
    this.round = round
  }
}

/** No encoding takes more bytes for a value, its share of scales and places included. */
const MOST_BYTES_A_VALUE = 8

interface Request {
  from: PeerId
  subject: MessageSubject
  into: Float32Array
  /** Whether the caller still waits for the message. */
  open: boolean
  settled: PromiseWithResolvers<readonly number[]>
}

/**
 * Sends and receives the messages of averaging rounds. A message that is not asked for yet stays in its stream, where
 * it takes none of this peer's memory; one of an earlier round is discarded, and its sender learns the current round.
 */
export class Mailbox {
  /** Milliseconds in which the values of some message were arriving. */
  transferMs = 0
  /** The bytes of values that were asked for, counted as they arrive. */
  bytesTaken = 0
  /** When a message that was asked for, or a piece of one, last arrived. */
  arrivedAt = -Infinity
  /** Peers to which `#announceOnce` is still sending. */
  readonly #announcing = new Set<PeerId>()
  #countedUntil = 0
  readonly #components: OutgoingStreamsComponents
  readonly #init: MailboxInit
  readonly #outgoing: OutgoingStreams
  readonly #requests = new Map<string, Request>()
  /** Streams from the others: a peer that opens another has given up the first one. */
  readonly #incoming = new Map<PeerId, Channel>()
  /** The round of the last message from each of the others: messages arrive in the order in which they were sent. */
  readonly #latest = new Map<PeerId, number>()
  readonly #stopping = new AbortController()
  readonly send: OutgoingStreams['send']
  /** Gives up messages to these peers that were not taken yet: they would delay what comes next. */
  readonly recall: OutgoingStreams['recall']
  #round = 0
  #changed = Promise.withResolvers<void>()

  constructor(components: OutgoingStreamsComponents, init: MailboxInit) {
    this.#components = components
    this.#init = init
    this.#outgoing = new OutgoingStreams(components, init)
    this.send = this.#outgoing.send.bind(this.#outgoing)
    this.recall = this.#outgoing.recall.bind(this.#outgoing)
  }

  async start(): Promise<void> {
    await this.#components.transport.handle(this.#init.protocol, async (channel, signal) => {
      this.#incoming.get(channel.peer)?.abort(channelBroken(channel.peer, 'the peer opened another one'))
      this.#incoming.set(channel.peer, channel)
      try {
        const stopped = AbortSignal.any([signal, this.#stopping.signal])
        for (;;) await this.#take(channel, stopped, signal)
      } finally {
        if (this.#incoming.get(channel.peer) === channel) this.#incoming.delete(channel.peer)
      }
    })
  }

  stop(): void {
    this.#stopping.abort(new MurmurError({ code: 'CANCELLED', message: 'this peer is stopping' }))
    this.#outgoing.stop()
  }

  /**
   * Begins an averaging round. Messages of earlier ones are discarded from now on.
   * @param others peers to which streams stay open
   */
  enter(round: number, others: readonly PeerId[]): void {
    this.#round = Math.max(this.#round, round)
    this.#outgoing.retain(others)
    for (const peer of [...this.#latest.keys()]) if (!others.includes(peer)) this.#latest.delete(peer)
    this.#wake()
  }

  /**
   * Receives a message's values into `into`, which it touches no more once it has settled. Resolves with the message's
   * notes.
   * @throws LaterRound if the sender has gone on without sending it; MurmurError `VALUES_INVALID`, `MESSAGE_INVALID`,
   * `CHANNEL_BROKEN`; the signal's reason
   */
  async receive(
    from: PeerId,
    subject: MessageSubject,
    into: Float32Array,
    signal: AbortSignal,
  ): Promise<readonly number[]> {
    signal.throwIfAborted()
    const latest = this.#latest.get(from) ?? 0
    if (latest > subject.round) throw new LaterRound(from, latest)
    const key = keyOf(from, subject)
    const settled = Promise.withResolvers<readonly number[]>()
    const request: Request = { from, subject, into, open: true, settled }
    this.#requests.set(key, request)
    this.#wake()
    const giveUp = () => settled.reject(signal.reason)
    signal.addEventListener('abort', giveUp, { once: true })
    try {
      return await settled.promise
    } finally {
      request.open = false
      signal.removeEventListener('abort', giveUp)
      if (this.#requests.get(key) === request) this.#requests.delete(key)
    }
  }

  /** Whether a message of this round or a later one has come from the peer. */
  hasReached(peer: PeerId, round: number): boolean {
    return (this.#latest.get(peer) ?? 0) >= round
  }

  /**
   * Resolves when the peer has left this round. No algorithm asks for this message, so the peer answers it only then.
   * @throws MurmurError `CHANNEL_BROKEN`, `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`
   */
  async awaitEnd(peer: PeerId, round: number, signal: AbortSignal): Promise<void> {
    if (this.hasReached(peer, round + 1)) return
    const subject = { round, group: '', part: 'end', format: wireFormat('float32') }
    const { taken } = await this.#outgoing.sendAtOnce(peer, subject, new Float32Array(0), [], signal)
    await abortable(taken, signal)
  }

  /** Announces this peer's round to peers that may wait for a message of an earlier one. */
  announceRound(peers: Iterable<PeerId>, round: number): void {
    for (const peer of peers) void this.#announce(peer, round, [])
  }

  /** Tells peers that values are arriving here. */
  announceProgress(peers: readonly PeerId[]): void {
    for (const peer of peers) this.#announceOnce(peer, [1])
  }

  /** Asks a peer for its round. One that has gone on answers with that, after all that it has sent in this one. */
  askRound(peer: PeerId): void {
    this.#announceOnce(peer, [])
  }

  #announceOnce(peer: PeerId, notes: readonly number[]): void {
    if (this.#announcing.has(peer)) return
    this.#announcing.add(peer)
    void this.#announce(peer, this.#round, notes).then(() => this.#announcing.delete(peer))
  }

  async #announce(peer: PeerId, round: number, notes: readonly number[]): Promise<void> {
    const { stall = this.#components.clock, patience } = this.#init
    const nothing = { round, group: '', part: '', format: wireFormat('float32') }
    await withDeadline(stall, patience, 'announcing a round', this.#stopping.signal, signal =>
      this.#outgoing.sendAtOnce(peer, nothing, new Float32Array(0), notes, signal),
    ).catch(discard('telling a member of a round')) // an unreachable peer is gone, or learns it from its own messages
  }

  /**
   * Takes one message: hands it to the request that waits for it, or discards it.
   * @param closed a signal that fires later than `signal`. A reset on stopping could overtake the last answer, and fail
   * the sender's round.
   */
  async #take(channel: Channel, signal: AbortSignal, closed: AbortSignal): Promise<void> {
    const { bytesReceived, bytesSent } = channel
    const header = await receiveHeader(channel, closed)
    signal.throwIfAborted()
    this.#requireOurs(channel.peer, header)
    this.#latest.set(channel.peer, header.round)
    for (const { from, subject, settled } of this.#requests.values()) {
      if (from === channel.peer && subject.round < header.round) settled.reject(new LaterRound(from, header.round))
    }
    if (header.part === '' && header.notes.length > 0) this.#init.onProgress?.(channel.peer)
    else if (header.part === '' && header.round < this.#round) this.#announceOnce(channel.peer, [])
    if (header.part === '') return await sendAnswer(channel, {}, signal)
    const request = await this.#requestFor(channel.peer, header, signal)
    if (!request) await sendAnswer(channel, { overtaken: this.#round }, signal)
    const { clock } = this.#components
    const began = clock.now()
    try {
      await receiveBody(channel, header, request, signal, bytes => {
        this.bytesTaken += bytes
        this.arrivedAt = clock.now()
      })
      if (request) this.arrivedAt = clock.now()
      const transfer = { bytes: channel.bytesReceived - bytesReceived, ms: clock.now() - began }
      this.#components.onTransfer?.({ partner: channel.peer, isInbound: true, ...transfer })
      this.transferMs += clock.now() - Math.max(began, this.#countedUntil)
      this.#countedUntil = clock.now()
      request?.settled.resolve(header.notes)
    } catch (error) {
      request?.settled.reject(error)
      throw error
    }
    if (request) await sendAnswer(channel, {}, closed)
    const [sent, received] = [channel.bytesSent - bytesSent, channel.bytesReceived - bytesReceived]
    this.#init.onBytes(channel.peer, { sent, received })
  }

  /**
   * The request that this message answers, or undefined once its round is over.
   * @throws MurmurError `TIMED_OUT`; `MESSAGE_INVALID` if the request is for other values
   */
  async #requestFor(from: PeerId, header: MessageHeader, signal: AbortSignal): Promise<Request | undefined> {
    const key = keyOf(from, header)
    // A deadline costs more than the rest of a small message, and is needless if the request is there.
    const waiting = header.round >= this.#round && this.#requests.get(key)
    if (waiting) return requireMatch(waiting, header)
    return await withDeadline(
      this.#init.stall ?? this.#components.clock,
      this.#init.patience,
      'waiting for a request',
      signal,
      async inner => {
        while (header.round >= this.#round && !inner.aborted) {
          const request = this.#requests.get(key)
          if (request) return requireMatch(request, header)
          await this.#changed.promise
        }
        return undefined
      },
    )
  }

  #requireOurs(peer: PeerId, { run, part, length, bytes }: MessageHeader): void {
    if (run !== this.#components.run) {
      throw new MurmurError({ code: 'RUN_MISMATCH', message: `Peer ${peer} is in another run`, details: { peer, run } })
    }
    const { longest } = this.#init
    if (length > longest || bytes > MOST_BYTES_A_VALUE * longest || (part === '' && bytes > 0)) {
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: `Expected from peer ${peer} at most ${longest} values, got ${length} in ${bytes} bytes`,
        details: { peer, length, bytes },
      })
    }
  }

  #wake(): void {
    this.#changed.resolve()
    this.#changed = Promise.withResolvers()
  }
}

/** Decodes the values where the request wants them; without one that still waits they are read and dropped. */
async function receiveBody(
  channel: Channel,
  { bytes }: MessageHeader,
  request: Request | undefined,
  signal: AbortSignal,
  onTaken: (bytes: number) => void,
): Promise<void> {
  const decoder = request?.subject.format.encoding.decoder(request.into)
  const take = (chunk: Uint8Array): void => {
    onTaken(chunk.length)
    decoder?.write(chunk)
  }
  await receiveChunks(channel, bytes, chunk => request?.open && take(chunk), signal)
  if (request?.open) decoder?.end()
}

/** @throws MurmurError `MESSAGE_INVALID` unless the message holds the values that were asked for */
function requireMatch(request: Request, { format, length, bytes }: MessageHeader): Request {
  const { from, into, subject, settled } = request
  const expected = subject.format.encoding.encodedLength(into.length)
  if (format === subject.format.name && length === into.length && bytes === expected) return request
  const error = new MurmurError({
    code: 'MESSAGE_INVALID',
    message: `Expected from peer ${from} ${into.length} values as ${subject.format.name}, ${expected} bytes, got ${length} as ${format}, ${bytes} bytes`,
    details: { peer: from, length, format, bytes },
  })
  settled.reject(error)
  throw error
}

function keyOf(from: PeerId, { round, group, part }: Pick<MessageSubject, 'round' | 'group' | 'part'>): string {
  return `${from} ${round} ${group} ${part}`
}

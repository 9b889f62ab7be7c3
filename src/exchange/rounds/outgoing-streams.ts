import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import type { Transfer } from '../averager.ts'
import { sendValues } from '../compression/streaming.ts'
import type { WireFormat } from '../compression/wire-format.ts'
import { type MessageHeader, receiveAnswer, sendHeader } from './round-message.ts'

/** Identifies a message, and says how its values are encoded. */
export interface MessageSubject extends Pick<MessageHeader, 'round' | 'group' | 'part'> {
  format: WireFormat
}

export interface OutgoingStreamsComponents {
  transport: Transport
  clock: Clock
  run: string
  onTransfer?: ((transfer: Transfer) => void) | undefined
}

export interface OutgoingStreamsInit {
  protocol: string
  /** Called with the bytes of each message, framing included, when it was sent or taken. */
  onBytes(peer: PeerId, bytes: { sent: number; received: number }): void
  /** Called when a peer has discarded a message, because it is in a later averaging round. */
  onOvertaken(peer: PeerId, round: number): void
}

/**
 * A stream is expected to carry at least this many messages as large as the largest so far, since it stays open from
 * round to round.
 */
const MESSAGES = 16

/** Milliseconds between two attempts to reach a peer. */
const RECONNECT_MS = 250

const LAST_ANSWERS_MS = 30_000

interface OutgoingStream {
  channel: Promise<Channel>
  /** The sending of the stream's last message, for which the next one waits. */
  last: Promise<void>
  /** Messages without an answer yet, in their order. */
  unanswered: PromiseWithResolvers<void>[]
}

/** A message that has left. */
export interface SentMessage {
  /**
   * Resolves when the receiver has taken or discarded it; until then it is not known whether it arrived.
   * @throws MurmurError `CHANNEL_BROKEN`
   */
  taken: Promise<void>
}

/**
 * Holds one stream to each other member of the averaging rounds, on which messages leave in the order in which they
 * were sent.
 */
export class OutgoingStreams {
  readonly #components: OutgoingStreamsComponents
  readonly #init: OutgoingStreamsInit
  readonly #streams = new Map<PeerId, OutgoingStream>()
  readonly #stopping = new AbortController()
  /** Bytes of the largest message so far. A stream may be opened by one without values, which announces a round. */
  #largest = 0

  constructor(components: OutgoingStreamsComponents, init: OutgoingStreamsInit) {
    this.#components = components
    this.#init = init
  }

  /**
   * Sends a message, and resolves once its values have left and may be overwritten. It retries a peer that cannot be
   * reached or does not take messages yet, since that may be starting again, and what the others sent in this round
   * stays valid.
   * @throws MurmurError `CHANNEL_BROKEN`, `VALUES_INVALID`; the signal's reason
   */
  async send(
    to: PeerId,
    subject: MessageSubject,
    values: Float32Array,
    notes: readonly number[],
    signal: AbortSignal,
  ): Promise<SentMessage> {
    for (;;) {
      try {
        return await this.sendAtOnce(to, subject, values, notes, signal)
      } catch (error) {
        if (!isErrorCode(error, 'PEER_UNREACHABLE') && !isErrorCode(error, 'PROTOCOL_MISMATCH')) throw error
        await this.#components.clock.sleep(RECONNECT_MS, signal)
      }
    }
  }

  /**
   * Sends like `send`, but fails at once if the peer cannot be reached.
   * @throws MurmurError `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`, and what `send` throws
   */
  async sendAtOnce(
    to: PeerId,
    { format, ...subject }: MessageSubject,
    values: Float32Array,
    notes: readonly number[],
    signal: AbortSignal,
  ): Promise<SentMessage> {
    const bytes = format.encoding.encodedLength(values.length)
    const stream = this.#streamTo(to, bytes, signal)
    const answered = Promise.withResolvers<void>()
    answered.promise.catch(() => {}) // reported to the caller, if it waits for it
    const { length } = values
    const header = { run: this.#components.run, ...subject, length, bytes }
    const sent = stream.last.then(async () => {
      signal.throwIfAborted()
      const channel = await stream.channel
      const before = channel.bytesSent
      stream.unanswered.push(answered)
      await sendHeader(channel, { ...header, format: format.name, notes: [...notes] }, signal)
      await sendValues(channel, format.encoding, values, this.#components.clock, signal)
      this.#init.onBytes(to, { sent: channel.bytesSent - before, received: 0 })
    })
    // The next message only waits for this one to end. The error reaches this one's sender below.
    stream.last = sent.catch(() => {})
    try {
      await abortable(sent, signal)
      return { taken: answered.promise }
    } catch (error) {
      this.#giveUp(to, stream, 'a message was given up')
      throw error
    }
  }

  /** Gives up messages to these peers that were not taken yet: they would delay what comes next. */
  recall(peers: Iterable<PeerId>): void {
    for (const peer of peers) {
      const stream = this.#streams.get(peer)
      if (stream) this.#giveUp(peer, stream, 'the round was given up')
    }
  }

  /** Closes the streams to all but these peers. */
  retain(peers: readonly PeerId[]): void {
    for (const peer of [...this.#streams.keys()]) if (!peers.includes(peer)) this.recall([peer])
  }

  /**
   * Closes all streams once the messages that have left are answered, or after a deadline. A slower member may need
   * them to finish the round that this one has finished.
   */
  stop(): void {
    const end = (): void => {
      this.#stopping.abort(new MurmurError({ code: 'CANCELLED', message: 'this peer is stopping' }))
      this.recall([...this.#streams.keys()])
    }
    const answers = [...this.#streams.values()].flatMap(({ unanswered }) => unanswered.map(({ promise }) => promise))
    if (answers.length === 0) end()
    else {
      const late = this.#components.clock.sleep(LAST_ANSWERS_MS, this.#stopping.signal, { ref: false })
      void Promise.race([Promise.allSettled(answers), late]).then(end, end)
    }
  }

  #streamTo(to: PeerId, bytes: number, signal: AbortSignal): OutgoingStream {
    this.#largest = Math.max(this.#largest, bytes)
    const known = this.#streams.get(to)
    if (known) return known
    const channel = this.#components.transport.open(
      to,
      this.#init.protocol,
      AbortSignal.any([signal, this.#stopping.signal]),
      MESSAGES * this.#largest,
    )
    const stream: OutgoingStream = { channel, last: channel.then(() => {}), unanswered: [] }
    this.#streams.set(to, stream)
    stream.last.catch(() => {}) // reported to the sender of the first message
    void this.#listen(to, stream)
    return stream
  }

  /** Receives the answers until the stream ends. */
  async #listen(to: PeerId, stream: OutgoingStream): Promise<void> {
    try {
      const channel = await stream.channel
      for (;;) {
        const { overtaken } = await receiveAnswer(channel, this.#stopping.signal)
        if (overtaken !== undefined) this.#init.onOvertaken(to, overtaken)
        stream.unanswered.shift()?.resolve()
      }
    } catch {
      this.#giveUp(to, stream, 'the stream ended')
    }
  }

  #giveUp(to: PeerId, stream: OutgoingStream, why: string): void {
    if (this.#streams.get(to) === stream) this.#streams.delete(to)
    const broken = channelBroken(to, why)
    for (const { reject } of stream.unanswered.splice(0)) reject(broken)
    // A stream that never opened needs no reset, and its sender has got that error.
    stream.channel.then(
      channel => channel.abort(broken),
      () => {},
    )
  }
}

export function channelBroken(peer: PeerId, how: string): MurmurError {
  return new MurmurError({
    code: 'CHANNEL_BROKEN',
    message: `The stream to peer ${peer} is closed: ${how}`,
    details: { peer },
  })
}

import type { GossipSub } from '@libp2p/gossipsub'
import type { AbortOptions, Stream } from '@libp2p/interface'
import { discard } from '../../core/debug-log.ts'
import { MAX_PUBLISH_WINDOW_BYTES, MAX_QUEUED_GOSSIP_BYTES, type PeerId } from '../transport.ts'
import { sendWindowOf } from './muxer.ts'
import { type SendWindow, UNPACED_BYTES } from './send-window.ts'
import { CLOSE_MS } from './stream-state.ts'

/**
 * Largest frame that a peer reads or sends. A longer one makes gossipsub drop its sender. This
 * peer puts one message into a frame, which leaves the rest for control messages.
 */
export const MAX_FRAME_BYTES = MAX_PUBLISH_WINDOW_BYTES

/** A waiting frame counts this much besides its bytes, so that tiny frames cannot fill memory either. */
const ENTRY_BYTES = 256

/** The queue of the frames without a message. */
const CONTROL = Symbol('control')

type QueueName = string | typeof CONTROL

type Frame = Parameters<Stream['send']>[0]

interface Rpc {
  subscriptions: object[]
  messages: { topic: string }[]
  control?: object
}

/** The members of gossipsub's outbound stream that are used here. They are private in gossipsub. */
interface OutboundStream {
  rawStream: Stream
  pushPrefixed(frame: Frame): void
  close(options?: AbortOptions): Promise<void>
}

/** The members of gossipsub's router that are used here. They are private in gossipsub. */
interface Router {
  streamsOutbound: Map<PeerId, OutboundStream>
  sendRpc(peer: PeerId, rpc: Rpc): boolean
}

/**
 * Gives each outbound message a frame of its own, and a bounded queue for each peer to wait in. By itself, gossipsub
 * writes to its streams without back-pressure, and answers an IWANT with all messages in one frame of any size.
 */
export function queueOutboundGossip(pubsub: GossipSub): void {
  const router = pubsub as unknown as Router
  const queues = new WeakMap<OutboundStream, FairQueue>()
  // gossipsub encodes and writes within `sendRpc`, and tells its stream nothing about the frame.
  let writing: QueueName = CONTROL
  const attach = (stream: OutboundStream): void => {
    const [queue, close] = [new FairQueue(stream.rawStream), stream.close.bind(stream)]
    queues.set(stream, queue)
    stream.pushPrefixed = frame => queue.add(writing, frame)
    stream.close = async () => {
      queue.flush()
      await close({ signal: AbortSignal.timeout(CLOSE_MS) }) // gossipsub would wait for ever for a peer that does not read
    }
  }
  const send = router.sendRpc.bind(router)
  router.sendRpc = (peer, { messages, ...rest }) => {
    const stream = router.streamsOutbound.get(peer)
    if (!stream) return false
    if (!queues.has(stream)) attach(stream)
    let isSent = (!rest.control && rest.subscriptions.length === 0) || send(peer, { ...rest, messages: [] })
    try {
      for (const message of messages) {
        writing = message.topic
        isSent &&= send(peer, { subscriptions: [], messages: [message] })
      }
    } finally {
      writing = CONTROL
    }
    return isSent
  }
}

/**
 * The frames that wait for one stream. Control frames go first and topics take turns, so a heartbeat passes the queued shards. When
 * the queue is full, the topic with the most bytes loses its oldest message.
 */
class FairQueue {
  readonly #stream: Stream
  readonly #window: SendWindow | undefined
  /** The queues, in the order of their turns. None is empty. */
  readonly #queues = new Map<QueueName, { frames: Frame[]; bytes: number }>()
  #bytes = 0

  constructor(stream: Stream) {
    this.#stream = stream
    this.#window = sendWindowOf(stream, 'gossip')
    stream.addEventListener('drain', this.#wake)
    stream.addEventListener('close', () => this.#queues.clear())
  }

  /** @throws Error if the stream is closed, as gossipsub expects */
  add(name: QueueName, frame: Frame): void {
    if (this.#stream.writeStatus !== 'writable') throw new Error('The gossip stream is closed')
    if (frame.byteLength > MAX_FRAME_BYTES) return // only offers and requests grow so long, and they are repeated
    const queue = this.#queues.get(name) ?? { frames: [], bytes: 0 }
    this.#queues.set(name, queue)
    queue.frames.push(frame)
    queue.bytes += costOf(frame)
    this.#bytes += costOf(frame)
    this.#send()
    while (this.#bytes > MAX_QUEUED_GOSSIP_BYTES && this.#queues.size > 0) this.#dropOldest()
  }

  /** Hands all that waits to the stream, which is about to be closed. */
  flush(): void {
    try {
      for (const { frames } of this.#queues.values()) for (const frame of frames) this.#stream.send(frame)
    } catch (error) {
      discard('sending the last gossip')(error)
    }
    this.#queues.clear()
  }

  /**
   * Resumes sending in a microtask, because the stream and the window both call back before they have updated
   * themselves.
   */
  readonly #wake = (): void => {
    Promise.resolve()
      .then(() => this.#send())
      .catch(discard('sending gossip'))
  }

  #send(): void {
    const stream = this.#stream
    while (stream.writeStatus === 'writable' && !stream.writableNeedsDrain && stream.writeBufferLength === 0) {
      const name = this.#isReady(CONTROL) ? CONTROL : [...this.#queues.keys()].find(each => this.#isReady(each))
      if (name === undefined) return
      const frame = this.#take(name)
      const { byteLength } = frame
      stream.send(frame)
      if (byteLength > UNPACED_BYTES) this.#window?.onSent(byteLength)
    }
  }

  /**
   * Whether a queue's next frame may be sent now. Large frames are paced, or heartbeats would wait behind them in the
   * socket's buffer.
   */
  #isReady(name: QueueName): boolean {
    const frame = this.#queues.get(name)?.frames[0]
    return frame !== undefined && (frame.byteLength <= UNPACED_BYTES || this.#window?.room(this.#wake) !== 0)
  }

  #take(name: QueueName): Frame {
    const queue = this.#queues.get(name)!
    const frame = queue.frames.shift()!
    queue.bytes -= costOf(frame)
    this.#bytes -= costOf(frame)
    this.#queues.delete(name)
    if (queue.frames.length > 0) this.#queues.set(name, queue)
    return frame
  }

  #dropOldest(): void {
    const [name] = [...this.#queues].reduce((longest, each) => (each[1].bytes > longest[1].bytes ? each : longest))
    if (name !== CONTROL) return void this.#take(name)
    // A lost subscription would stay lost, whereas a new stream begins with all of them.
    this.#queues.clear()
    this.#stream.abort(new Error('The peer does not read its gossip'))
  }
}

const costOf = (frame: Frame): number => frame.byteLength + ENTRY_BYTES

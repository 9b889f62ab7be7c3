import { isErrorCode } from '../../core/errors.ts'
import type { Reputation } from '../../core/mesh/reputation.ts'
import type { Clock } from '../../core/time/clock.ts'
import { settledDeadline, withDeadline } from '../../core/time/deadline.ts'
import type { ParameterHost } from '../../core/vectors/parameters.ts'
import { sendMessage } from '../../network/messages.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { type CallProgress, OpenCalls } from './call-progress.ts'
import { LONGEST_CALL, MOST_CALLS, RECEIVING_MS, type Refusal } from './protocol.ts'
import { CallTally, type CallTallyComponents } from './tally.ts'

export interface CallServerComponents extends CallTallyComponents {
  transport: Transport
  clock: Clock
  reputation: Reputation
  parameters: Pick<ParameterHost, 'allocate'>
}

interface CallServerInit {
  protocol: string
  /** The name of the stage or slice that this peer hosts. */
  shard: string
  /** The number of stages or slices of the model. */
  parts: number
  /** The most activations of a micro-batch, which is the length of each buffer. */
  activations: number
  /** Serves one call. Returns false if it refused the call. */
  answer(call: IncomingCall, signal: AbortSignal): Promise<boolean>
}

export interface IncomingCall {
  channel: Channel
  buffers: CallBuffers
  progress: CallProgress
}

/** Answers the calls of peers that host other stages or slices: a limited number at once, each within a deadline. */
export class CallServer {
  readonly #c: CallServerComponents
  readonly #init: CallServerInit
  readonly #buffers: BufferPool
  readonly #calls: OpenCalls
  readonly #tally: CallTally

  constructor(components: CallServerComponents, init: CallServerInit) {
    this.#c = components
    this.#init = init
    this.#calls = new OpenCalls(components.clock)
    this.#buffers = new BufferPool(components.parameters, init.activations)
    this.#tally = new CallTally(components, { role: 'responder', shard: init.shard })
  }

  /** Whether a call is under way. */
  get isBusy(): boolean {
    return this.#calls.size > 0
  }

  async start(): Promise<void> {
    await this.#c.transport.handle(this.#init.protocol, (channel, signal) => this.#answer(channel, signal))
  }

  async #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { clock, reputation } = this.#c
    const { peer } = channel
    const { parts } = this.#init
    if (!this.#hasRoomFor(peer)) return void (await refuse(channel, 'busy', clock, signal))
    const progress = this.#calls.begin(peer)
    progress.count(() => channel.bytesSent + channel.bytesReceived)
    const start = clock.now()
    let isDone = false
    try {
      isDone = await settledDeadline(progress.clock, parts * LONGEST_CALL, `a micro-batch of ${peer}`, signal, inner =>
        this.#buffers.use(buffers => this.#init.answer({ channel, buffers, progress }, inner)),
      )
      if (isDone) reputation.delivered(peer)
    } catch (error) {
      if (isErrorCode(error, 'TIMED_OUT')) reputation.failed(peer, clock.now() - start)
      throw error
    } finally {
      const { bytesSent, bytesReceived } = channel
      this.#tally.add(peer, { ...(isDone && { ms: clock.now() - start }), bytesSent, bytesReceived })
      this.#calls.end(progress)
    }
  }

  /**
   * Whether another call of this peer may begin. Identities are free, so half of the room is reserved for callers that
   * have finished a call before. A caller that lets calls time out gets one at a time.
   */
  #hasRoomFor(peer: PeerId): boolean {
    const { reputation } = this.#c
    const { parts } = this.#init
    const most = reputation.isProven(peer) ? 2 * MOST_CALLS.all : MOST_CALLS.all
    const ofPeer = reputation.isResting(peer) ? 1 : MOST_CALLS.ofPeer * parts
    return this.#calls.size < most * parts && this.#calls.with(peer).length < ofPeer
  }
}

/** Tells a caller why its call is refused. Returns false, which is what `answer` returns for a refusal. */
export async function refuse(channel: Channel, reason: Refusal, clock: Clock, signal: AbortSignal): Promise<false> {
  await withDeadline(clock, RECEIVING_MS, 'refusing a micro-batch', signal, inner =>
    sendMessage(channel, { type: 'refused', reason }, inner),
  )
  return false
}

interface CallBuffers {
  activations: Float32Array<SharedArrayBuffer>
  gradient: Float32Array<SharedArrayBuffer>
}

/** Lends buffers to the calls between stages or slices. They are reused, because their memory cannot be freed. */
class BufferPool {
  readonly #host: Pick<ParameterHost, 'allocate'>
  readonly #length: number
  readonly #free: CallBuffers[] = []

  constructor(host: Pick<ParameterHost, 'allocate'>, length: number) {
    this.#host = host
    this.#length = length
  }

  async use<T>(task: (buffers: CallBuffers) => Promise<T>): Promise<T> {
    const buffers = this.#free.pop() ?? {
      activations: this.#host.allocate(this.#length),
      gradient: this.#host.allocate(this.#length),
    }
    try {
      return await task(buffers)
    } finally {
      this.#free.push(buffers)
    }
  }
}

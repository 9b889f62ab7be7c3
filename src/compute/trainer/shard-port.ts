import type { Arena, VectorLocation } from '../../core/arena.ts'
import { type ErrorData, errorFromData, errorToData, MurmurError } from '../../core/errors.ts'
import type { ShardLink } from '../../core/shard-host.ts'
import type { SliceCall } from '../../core/slice-host.ts'
import type { StageCall } from '../../core/stage-host.ts'

export type ShardCall = StageCall | SliceCall

/** A call to the peers with the model's other stages or slices, which the trainer's thread hands to the main one. */
export interface HandOver {
  type: 'hand-over'
  id: number
  call: ShardCall
  values: VectorLocation
  answer: VectorLocation
}

/** Says that the caller has given up a call. The reply comes all the same, once the vectors are free. */
export interface HandOverCancelled {
  type: 'hand-over-cancelled'
  id: number
}

export interface HandedOver {
  handedOver: number
  result: { value: unknown } | { error: ErrorData }
}

type Values = Float32Array<SharedArrayBuffer>

interface Port<M> {
  postMessage(message: M): void
}

/**
 * The link to other stages or slices in the trainer's thread. It turns calls into messages to the main thread, which
 * has the network.
 */
export class ThreadLink<Call extends ShardCall, Result> implements ShardLink<Call, Result> {
  readonly #port: Port<HandOver | HandOverCancelled>
  readonly #arena: Arena
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>()
  #nextId = 0

  constructor(port: Port<HandOver | HandOverCancelled>, arena: Arena) {
    this.#port = port
    this.#arena = arena
  }

  async pass(
    call: Call,
    values: Float32Array<SharedArrayBuffer>,
    answer: Float32Array<SharedArrayBuffer>,
    signal: AbortSignal,
  ): Promise<Result> {
    signal.throwIfAborted()
    const id = this.#nextId++
    const settled = Promise.withResolvers<unknown>()
    this.#pending.set(id, settled)
    const places = { values: this.#arena.locate(values), answer: this.#arena.locate(answer) }
    this.#port.postMessage({ type: 'hand-over', id, call, ...places })
    const cancel = () => this.#port.postMessage({ type: 'hand-over-cancelled', id })
    signal.addEventListener('abort', cancel)
    try {
      // The other end answers with what a link for the same calls returns.
      return (await settled.promise) as Result
    } catch (error) {
      signal.throwIfAborted()
      throw error
    } finally {
      signal.removeEventListener('abort', cancel)
    }
  }

  receive({ handedOver, result }: HandedOver): void {
    const call = this.#pending.get(handedOver)
    this.#pending.delete(handedOver)
    if ('value' in result) call?.resolve(result.value)
    else call?.reject(errorFromData(result.error))
  }
}

/** The main thread's end of a `ThreadLink`. It passes each call on to the real link, and sends back the result. */
export class LinkAnswers {
  /** The link to other peers, which takes the calls of the stage or slice that the trainer hosts. */
  next: ShardLink<never, unknown> | undefined
  readonly #port: Port<HandedOver>
  readonly #arena: Arena
  readonly #running = new Map<number, AbortController>()

  constructor(port: Port<HandedOver>, arena: Arena) {
    this.#port = port
    this.#arena = arena
  }

  receive(message: HandOver | HandOverCancelled): void {
    if (message.type === 'hand-over') void this.#answer(message)
    else this.#running.get(message.id)?.abort(cancelled())
  }

  /** Cancels all running calls. Call it when the trainer's thread has ended, and needs no answers. */
  end(): void {
    for (const call of this.#running.values()) call.abort(cancelled())
  }

  async #answer({ id, call, values, answer }: HandOver): Promise<void> {
    const controller = new AbortController()
    this.#running.set(id, controller)
    const vectors = [this.#arena.at(values), this.#arena.at(answer)] as const
    const result = await this.#pass(call, ...vectors, controller.signal)
    this.#running.delete(id)
    this.#port.postMessage({ handedOver: id, result })
  }

  async #pass(call: ShardCall, ...rest: [Values, Values, AbortSignal]): Promise<HandedOver['result']> {
    try {
      if (!this.next) throw new Error('Expected `connect` before the first micro-batch')
      return { value: await this.next.pass(call as never, ...rest) }
    } catch (error) {
      return { error: errorToData(error, 'TRAINER_FAILED') }
    }
  }
}

const cancelled = (): MurmurError => new MurmurError({ code: 'CANCELLED', message: 'Cancelled by the caller' })

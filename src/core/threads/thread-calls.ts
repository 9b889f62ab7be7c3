import { type ErrorCode, type ErrorData, errorToData, MurmurError } from '../errors.ts'
import type { Arena } from '../vectors/arena.ts'
import type { Thread, ThreadEnd, ThreadPort } from './thread.ts'
import { type Listener, type Packed, pack, unpack } from './thread-values.ts'

export type CallMessage = { id: number } & (
  | { type: 'call'; method: string; args: Packed }
  | { type: 'cancel' }
  | { type: 'event'; index: number; args: Packed }
  | { type: 'reply'; result: Packed }
  | { type: 'error'; error: ErrorData }
)

export type CallPort = ThreadPort<CallMessage, CallMessage>
export type CalledThread = Thread<CallMessage, CallMessage>

type ArgumentsOf<Method> = Method extends (...args: infer Args) => unknown ? Args : never
type ResultOf<Method> = Method extends (...args: never) => infer Result ? Promise<Awaited<Result>> : never

/** The methods of an object, as another thread calls them. */
export type Remote<Api> = {
  [Name in keyof Api as NonNullable<Api[Name]> extends (...args: never) => unknown ? Name : never]-?: (
    ...args: ArgumentsOf<Api[Name]>
  ) => ResultOf<Api[Name]>
}

interface ThreadCallsInit {
  /** The code for errors of the served methods that have none. */
  code: ErrorCode
  /** This thread's view of the arena that both share. */
  arena?: Arena
  /** Describes the end of the other thread. Only the end that has started it needs this. */
  endError?(end: ThreadEnd): Error
}

/**
 * One end of the calls between two threads. It calls the methods `Api` of the other end, and may serve some of its own.
 * Arguments and results are cloned, except that shared vectors stay in place, and that:
 *
 * - A signal asks the method to stop. The call still settles as the method does, so its vectors are free by then.
 * - A function is a listener. It returns nothing, and hears the method's calls in order, until the method has settled.
 * - Bytes that `handOver` has marked may move, which leaves them empty here.
 */
export class ThreadCalls<Api = unknown> {
  readonly #port: CallPort
  readonly #init: ThreadCallsInit
  readonly #methods: Record<string, Listener> = {}
  readonly #pending = new Map<number, PromiseWithResolvers<unknown> & { listeners: Listener[] }>()
  readonly #running = new Map<number, AbortController>()
  #nextId = 0
  #failure: Error | undefined

  constructor(port: CallPort | CalledThread, init: ThreadCallsInit) {
    this.#port = port
    this.#init = init
    port.onMessage(message => this.#receive(message))
    if ('ended' in port) void port.ended.then(end => this.fail(init.endError!(end)))
  }

  get isOpen(): boolean {
    return !this.#failure
  }

  /** Adds methods that the other end may call. Add the first ones in the same turn as the constructor. */
  serve<Own extends object>(methods: Own): void {
    Object.assign(this.#methods, methods)
  }

  /**
   * A caller may ignore the result, since a failure of the thread reaches every later call too.
   * @throws MurmurError what the method throws; the error of `fail`
   */
  call<Name extends keyof Api & string>(method: Name, ...args: ArgumentsOf<Api[Name]>): ResultOf<Api[Name]> {
    const id = this.#nextId++
    const { packed, signals, listeners, moved } = pack(args, this.#init.arena)
    const call = { ...Promise.withResolvers<unknown>(), listeners }
    const cancel = (): void => this.#port.postMessage({ type: 'cancel', id })
    const forget = (): void => {
      this.#pending.delete(id)
      for (const signal of signals) signal.removeEventListener('abort', cancel)
    }
    call.promise.then(forget, forget)
    try {
      if (this.#failure) throw this.#failure
      this.#pending.set(id, call)
      this.#port.postMessage({ type: 'call', id, method, args: packed }, moved)
      for (const signal of signals) signal.addEventListener('abort', cancel)
      if (signals.some(({ aborted }) => aborted)) cancel()
    } catch (error) {
      call.reject(error)
    }
    return call.promise as ResultOf<Api[Name]>
  }

  /** Fails all pending and later calls with this error, and cancels the other end's. Only the first error counts. */
  fail(error: Error): void {
    this.#failure ??= error
    for (const call of this.#pending.values()) call.reject(this.#failure)
    this.#pending.clear()
    for (const call of this.#running.values()) call.abort(cancelled())
  }

  /** Waits until no call is pending. Terminating a thread while onnxruntime computes would abort the whole process. */
  async idle(): Promise<void> {
    while (this.#pending.size > 0) await Promise.allSettled(Array.from(this.#pending.values(), call => call.promise))
  }

  #receive(message: CallMessage): void {
    const { arena } = this.#init
    const call = this.#pending.get(message.id)
    if (message.type === 'event') call?.listeners[message.index]?.(...unpack(message.args, arena))
    else if (message.type === 'reply') call?.resolve(unpack(message.result, arena)[0])
    else if (message.type === 'error') call?.reject(new MurmurError(message.error))
    else if (message.type === 'cancel') this.#running.get(message.id)?.abort(cancelled())
    else if (this.isOpen) void this.#answer(message)
  }

  async #answer({ id, method, args }: CallMessage & { type: 'call' }): Promise<void> {
    const { arena, code } = this.#init
    const stop = new AbortController()
    this.#running.set(id, stop)
    const listener =
      (index: number): Listener =>
      (...heard) =>
        this.#port.postMessage({ type: 'event', id, index, args: pack(heard, arena).packed })
    try {
      const result = await this.#methods[method]!(...unpack(args, arena, { signal: () => stop.signal, listener }))
      const { packed, moved } = pack([result], arena)
      this.#port.postMessage({ type: 'reply', id, result: packed }, moved)
    } catch (error) {
      this.#port.postMessage({ type: 'error', id, error: errorToData(error, code) })
    }
    this.#running.delete(id)
  }
}

const cancelled = (): MurmurError => new MurmurError({ code: 'CANCELLED', message: 'Cancelled by the caller' })

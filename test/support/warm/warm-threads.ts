import { EventEmitter } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import threads, { type MessagePort, type Worker, type WorkerOptions } from 'node:worker_threads'
import type { CallMessage } from '../../../src/core/threads/thread-calls.ts'

/** What a warm thread gets in place of a start. */
export interface Job {
  port: MessagePort
  data: unknown
  env: NodeJS.ProcessEnv
}

/** The threads that are told to `close` before they are ended, after which they hold nothing. */
const REUSABLE = /\/compute\/(trainer|decoder)\/worker\.ts$/

const NewWorker = threads.Worker
const idle = new Map<string, Worker[]>()

/** Stands in for a new `Worker`, on a thread that may have served an earlier one. */
class BorrowedThread extends EventEmitter {
  readonly #entry: string
  readonly #thread: Worker
  readonly #port: MessagePort
  /** The method of each call that has no answer yet. */
  readonly #pending = new Map<number, string>()
  #hasClosed = false
  #isReturned = false

  constructor(entry: string, data: unknown) {
    super()
    const { port1, port2 } = new threads.MessageChannel()
    this.#entry = entry
    this.#thread =
      idle.get(entry)?.pop() ?? new NewWorker(new URL('thread-host.ts', import.meta.url), { workerData: entry })
    for (const event of ['error', 'exit']) this.#thread.on(event, value => this.emit(event, value))
    this.#port = port1.on('message', message => this.#receive(message))
    this.#thread.postMessage({ port: port2, data, env: { ...process.env } } satisfies Job, [port2])
    this.ref()
  }

  postMessage(message: CallMessage, moved?: ArrayBuffer[]): void {
    if (message.type === 'call') this.#pending.set(message.id, message.method)
    this.#port.postMessage(message, moved)
  }

  ref(): void {
    this.#port.ref()
  }

  unref(): void {
    this.#port.unref()
    this.#thread.unref()
  }

  async terminate(): Promise<void> {
    if (this.#isReturned) return
    this.#port.close()
    if (!this.#hasClosed || this.#pending.size > 0) return void (await this.#thread.terminate())
    this.#isReturned = true
    this.#thread.removeAllListeners('error').removeAllListeners('exit').unref()
    idle.set(this.#entry, [...(idle.get(this.#entry) ?? []), this.#thread])
    this.emit('exit', 1)
  }

  #receive(message: CallMessage): void {
    if (message.type === 'reply' && this.#pending.get(message.id) === 'close') this.#hasClosed = true
    if (message.type === 'reply' || message.type === 'error') this.#pending.delete(message.id)
    this.emit('message', message)
  }
}

/**
 * From now on, a trainer or decoder of this process runs on the thread of an earlier one that was closed in order. Most of a tiny
 * run's time goes into loading and compiling that thread's code.
 */
export function keepThreadsWarm(): void {
  threads.Worker = new Proxy(NewWorker, {
    construct: (_, [entry, options]: [string | URL, WorkerOptions]) =>
      REUSABLE.test(String(entry))
        ? new BorrowedThread(String(entry), options.workerData)
        : new NewWorker(entry, options),
  })
  syncBuiltinESMExports()
}

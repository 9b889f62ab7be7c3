import { flushCompileCache } from 'node:module'
import { type MessagePort, parentPort, Worker, workerData } from 'node:worker_threads'
import { messageOf } from '../errors.ts'
import { setNativeEnvironment } from '../machine/native-environment.ts'

/** One end of the channel between a thread and the one that started it. */
export interface ThreadPort<Sent, Received> {
  /** @param moved buffers in the message that go to the other thread, and are empty here afterwards */
  postMessage(message: Sent, moved?: ArrayBuffer[]): void
  /** Adds a listener. One that is added in the first turn of the event loop misses no message. */
  onMessage(listener: (message: Received) => void): void
}

export interface Thread<Sent, Received> extends ThreadPort<Sent, Received> {
  /** Resolves when the thread has failed or ended, after which it answers no more. */
  readonly ended: Promise<ThreadEnd>
  /** Waits for a promise. From when it settles until the next such call, the process may end although this thread has not. */
  keepingAlive<T>(promise: Promise<T>): Promise<T>
  terminate(): Promise<void>
}

export interface ThreadEnd {
  /** How the thread ended, to complete the sentence "The thread ...". */
  how: string
  cause?: unknown
}

/**
 * Writes the compile cache now. Node saves compiled modules only on a clean exit, so peers that start beside this one,
 * or after it was killed, would compile them again. Each side has loaded its code by the time it gets its second
 * message, as the first may ask it to load more.
 */
function saveCompiled(port: Worker | MessagePort): void {
  port.once('message', () => port.once('message', () => flushCompileCache()))
}

/**
 * Whether threads can share memory. The browser's version of this module sets it to false in pages that are not
 * isolated.
 */
export const threadsShareMemory: boolean = true

/**
 * Starts the thread whose entry is `worker` in the caller's folder, and which calls `runThread`.
 * @param name the entry's name in the browser's bundle: see web/bundle.ts
 * @param caller the caller's `import.meta.url`
 */
export function startThread<Sent, Received>(_name: string, caller: string, data: unknown): Thread<Sent, Received> {
  const extension = caller.endsWith('.ts') ? 'ts' : 'js'
  setNativeEnvironment()
  const worker = new Worker(new URL(`./worker.${extension}`, caller), { workerData: data })
  const { promise: ended, resolve } = Promise.withResolvers<ThreadEnd>()
  worker.once('error', cause => resolve({ how: `failed: ${messageOf(cause)}`, cause }))
  worker.once('exit', code => resolve({ how: `ended with code ${code}` }))
  return {
    ended,
    postMessage: (message, moved) => worker.postMessage(message, moved),
    onMessage: listener => saveCompiled(worker.on('message', listener)),
    keepingAlive(promise) {
      worker.ref()
      return promise.finally(() => worker.unref())
    },
    terminate: async () => void (await worker.terminate()),
  }
}

/** Runs `task` in a worker thread, with the data that `startThread` was given. It does nothing in the main thread. */
export function runThread<Data, Sent, Received>(
  task: (port: ThreadPort<Sent, Received>, data: Data) => Promise<void>,
): void {
  const port = parentPort
  if (!port) return
  const own: ThreadPort<Sent, Received> = {
    postMessage: (message, moved) => port.postMessage(message, moved),
    onMessage: listener => saveCompiled(port.on('message', listener)),
  }
  void task(own, workerData as Data)
}

import type { Thread, ThreadEnd, ThreadPort } from '../../core/threads/thread.ts'

export type { Thread, ThreadEnd, ThreadPort }

/** The server isolates a page by two headers, which browsers heed over https and on localhost alone. */
export const threadsShareMemory: boolean = crossOriginIsolated

export function startThread<Sent, Received>(name: string, _caller: string, data: unknown): Thread<Sent, Received> {
  // All files of the bundle that start threads lie in one folder.
  const worker = new Worker(new URL(`./${name}.js`, import.meta.url), { type: 'module', name })
  const { promise: ended, resolve } = Promise.withResolvers<ThreadEnd>()
  worker.addEventListener('error', ({ message }) => resolve({ how: `failed: ${message || 'its file does not load'}` }))
  worker.addEventListener('messageerror', () => resolve({ how: 'sent what cannot be read here' }))
  worker.postMessage(data)
  return {
    ended,
    postMessage: (message, transfer = []) => worker.postMessage(message, { transfer }),
    onMessage: listener => worker.addEventListener('message', ({ data }) => listener(data)),
    keepingAlive: promise => promise,
    terminate: async () => {
      worker.terminate()
      resolve({ how: 'was terminated' })
    },
  }
}

/**
 * Runs a worker's entry point, whose first message is its data. Call this in the worker's first turn, as a browser
 * drops what nobody listens to.
 */
export function runThread<Data, Sent, Received>(
  task: (port: ThreadPort<Sent, Received>, data: Data) => Promise<void>,
): void {
  // Without this, an unhandled rejection would show only in this thread's console.
  addEventListener('unhandledrejection', ({ reason }) => reportError(reason))
  const own: ThreadPort<Sent, Received> = {
    postMessage: (message, transfer = []) => postMessage(message, { transfer }),
    onMessage: listener => addEventListener('message', ({ data }) => listener(data)),
  }
  addEventListener('message', ({ data }) => void task(own, data), { once: true })
}

import { MessagePort, parentPort, Worker } from 'node:worker_threads'
import { abortable } from '../../core/abortable.ts'
import { collectGarbage } from '../../core/collect-garbage.ts'
import { type ErrorData, errorFromData, errorToData, MurmurError } from '../../core/errors.ts'
import type { ModelMemory } from '../models/model-memory.ts'

/** A thread's answer to a part of its model: null once it has taken it. */
type Taken = ErrorData | null

/**
 * Starts a thread that computes with a model and nothing else: onnxruntime blocks it in every pass, and the caller's thread stays free for
 * the network.
 * @param parts of the model, each a message with memory or a port. The next one is made when the thread has taken the one before, so that their
 *   float weights need not be in memory at the same time.
 * @throws MurmurError `BACKEND_UNAVAILABLE`; the signal's reason
 */
export async function openThread(
  entry: URL,
  parts: Iterable<object> | AsyncIterable<object>,
  signal: AbortSignal = new AbortController().signal,
): Promise<Worker> {
  signal.throwIfAborted()
  const worker = new Worker(entry)
  const ended = new Promise<never>((_, reject) => {
    worker.once('error', reject)
    worker.once('exit', () => reject(threadEnded()))
  })
  ended.catch(() => {}) // later, its users notice
  try {
    for await (const part of parts) {
      const taken = new Promise<Taken>(resolve => worker.once('message', resolve))
      const ports = Object.values(part).filter(value => value instanceof MessagePort)
      worker.postMessage(part, ports)
      const error = await abortable(Promise.race([taken, ended]), signal)
      if (error) throw errorFromData(error)
    }
    setImmediate(collectGarbage) // by then nothing here refers to the last part
    return worker
  } catch (error) {
    await endThread(worker)
    throw error
  }
}

/**
 * In the thread: answers when it has taken a part of its model, whose float weights are free again then. The caller must not wait, as it refers
 * to the message with them.
 */
export function takePart(task: Promise<unknown>): void {
  const answer = (message: Taken) =>
    setImmediate(() => {
      collectGarbage()
      parentPort?.postMessage(message)
    })
  task.then(
    () => answer(null),
    error => answer(errorToData(error, 'BACKEND_UNAVAILABLE')),
  )
}

/** In the thread: a view that arrives in a message keeps only 32 bits of its length, which cuts off weights beyond 4 GiB. */
export function withWholeMemory<Init extends { memory: ModelMemory }>(init: Init): Init {
  const { layout, parameters } = init.memory
  return {
    ...init,
    memory: { layout, parameters: new Float32Array(parameters.buffer, parameters.byteOffset, layout.length) },
  }
}

/** A thread that is terminated while onnxruntime computes takes the whole process with it, so it ends by itself. */
export async function endThread(worker: Worker): Promise<void> {
  const exited = new Promise(resolve => worker.once('exit', resolve))
  worker.postMessage('close')
  if (worker.threadId !== -1) await exited
}

export const threadEnded = (): MurmurError =>
  new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: "The decoder's thread has ended" })

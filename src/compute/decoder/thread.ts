import { MessagePort, parentPort, Worker } from 'node:worker_threads'
import { abortable } from '../../core/abortable.ts'
import { collectGarbage } from '../../core/collect-garbage.ts'
import { type ErrorData, errorFromData, errorToData, MurmurError } from '../../core/errors.ts'
import type { ModelMemory } from '../models/model-memory.ts'

/** A thread's answer to a piece of its model: null once it has taken the piece, or else the error. */
type Taken = ErrorData | null

/**
 * Starts a thread that only computes with a model. onnxruntime blocks it in every pass, while the caller's thread stays
 * free for the network.
 * @param parts the pieces of the model, each a message with memory or a port. The next one is made when the thread has
 * taken the one before, so that their float weights need not be in memory at the same time.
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
  // The loop below reports an early end. If the thread ends later, its users notice when they call it.
  ended.catch(() => {})
  try {
    for await (const part of parts) {
      const taken = new Promise<Taken>(resolve => worker.once('message', resolve))
      const ports = Object.values(part).filter(value => value instanceof MessagePort)
      worker.postMessage(part, ports)
      const error = await abortable(Promise.race([taken, ended]), signal)
      if (error) throw errorFromData(error)
    }
    setImmediate(collectGarbage) // by then nothing here refers to the last piece
    return worker
  } catch (error) {
    await endThread(worker)
    throw error
  }
}

/**
 * Runs in the model's thread: once `task` has taken a piece of the model, frees the piece's float weights and answers
 * `openThread`. The caller must not wait for the task, because it would hold on to the message with those weights.
 */
export function takePiece(task: Promise<unknown>): void {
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

/**
 * Runs in the model's thread: restores the length of the parameters. A view that arrives in a message retains only 32
 * bits of its length, which cuts off weights beyond 4 GiB.
 */
export function withWholeMemory<Init extends { memory: ModelMemory }>(init: Init): Init {
  const { layout, parameters } = init.memory
  return {
    ...init,
    memory: { layout, parameters: new Float32Array(parameters.buffer, parameters.byteOffset, layout.length) },
  }
}

/**
 * Asks a thread to end by itself, and waits for that. Terminating it while onnxruntime computes would take the whole
 * process down.
 */
export async function endThread(worker: Worker): Promise<void> {
  const exited = new Promise(resolve => worker.once('exit', resolve))
  worker.postMessage('close')
  if (worker.threadId !== -1) await exited
}

export const threadEnded = (): MurmurError =>
  new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: "The decoder's thread has ended" })

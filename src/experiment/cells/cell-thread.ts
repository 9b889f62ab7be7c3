import { Worker } from 'node:worker_threads'
import { type ErrorData, errorFromData, MurmurError } from '../../core/errors.ts'
import type { Settings } from '../specification/experiment.ts'
import type { CellRunInit, CellRunner } from './cell-runner.ts'
import type { CellOutcome } from './outcome.ts'
import type { CellInit } from './run-cell.ts'

/** A request to a cell's thread. */
export type CellRequest = { type: 'run'; settings: Settings; cell: CellInit } | { type: 'cancel' }

/** A thread's answer to a request: any number of `progress`, then one of the others. */
export type CellAnswer =
  | { type: 'progress'; fraction: number }
  | { type: 'outcome'; outcome: CellOutcome; wallSeconds: number }
  | { type: 'error'; error: ErrorData }

/** A thread that computes cells in virtual time. */
export class CellThread implements CellRunner {
  readonly #worker: Worker
  #running: Promise<unknown> | undefined

  constructor() {
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
    this.#worker = new Worker(new URL(`./worker.${extension}`, import.meta.url))
  }

  async run(
    settings: Settings,
    cell: CellInit,
    { signal, onProgress }: Omit<CellRunInit, 'directory'>,
  ): Promise<{ outcome: CellOutcome; wallSeconds: number }> {
    signal.throwIfAborted()
    const answer = Promise.withResolvers<{ outcome: CellOutcome; wallSeconds: number }>()
    const onMessage = (message: CellAnswer) => {
      if (message.type === 'progress') onProgress(message.fraction)
      else if (message.type === 'outcome') answer.resolve(message)
      else answer.reject(errorFromData(message.error))
    }
    const onError = (cause: unknown) =>
      answer.reject(new MurmurError({ code: 'TRAINER_FAILED', message: `A cell's thread failed: ${cause}`, cause }))
    const onExit = (code: number) => onError(`it ended with code ${code}`)
    // Terminating the worker during a native computation would abort the whole process.
    const cancel = () => this.#ask({ type: 'cancel' })
    signal.addEventListener('abort', cancel, { once: true })
    this.#worker.on('message', onMessage).once('error', onError).once('exit', onExit)
    this.#running = answer.promise
    try {
      this.#ask({ type: 'run', settings, cell })
      const { outcome, wallSeconds } = await answer.promise
      return { outcome, wallSeconds }
    } finally {
      this.#running = undefined
      signal.removeEventListener('abort', cancel)
      this.#worker.off('message', onMessage).off('error', onError).off('exit', onExit)
    }
  }

  async close(): Promise<void> {
    // A cell's failure has reached the caller of `run`.
    await this.#running?.catch(() => {})
    await this.#worker.terminate()
  }

  #ask(request: CellRequest): void {
    this.#worker.postMessage(request)
  }
}

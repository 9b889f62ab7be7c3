import { availableParallelism } from 'node:os'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { memoryLimit } from '../../core/machine/free-memory.ts'
import { startThread } from '../../core/threads/thread.ts'
import { type CalledThread, ThreadCalls } from '../../core/threads/thread-calls.ts'
import type { Settings } from '../specification/experiment.ts'
import type { CellOutcome } from './outcome.ts'
import type { CellInit, CellRunInit, CellRunner } from './run-cell.ts'

/**
 * The bytes that this process may take before garbage is collected between cells. A collection while no peer exists
 * also discards the code that V8 has optimized for their objects, which makes the next cell a fifth slower.
 */
const SPARE_MEMORY = memoryLimit() / 8

/**
 * The bytes that a thread may retain after a cell. Simulated peers are killed while they wait, and what they wait for
 * can hold their vectors until the thread ends. A new thread costs seconds, so cells share one until all threads
 * together could hold more than the spare memory.
 */
const MOST_RETAINED = Math.max(150e6, SPARE_MEMORY / availableParallelism())

/** What a cell's thread can be asked. */
export interface CellCalls extends Pick<CellThread, 'run'> {
  /** Collects the thread's garbage, and returns the bytes that remain. */
  retainedBytes(): Promise<number>
}

/** A thread that computes cells in virtual time. */
export class CellThread implements CellRunner {
  #running: { thread: CalledThread; calls: ThreadCalls<CellCalls> } | undefined

  async run(
    settings: Settings,
    cell: CellInit,
    { signal, onProgress, onSample }: Omit<CellRunInit, 'directory'>,
  ): Promise<{ outcome: CellOutcome; wallSeconds: number }> {
    if (this.#running && process.memoryUsage.rss() > SPARE_MEMORY)
      if ((await this.#running.calls.call('retainedBytes')) > MOST_RETAINED) await this.close()
    signal.throwIfAborted()
    this.#running ??= start()
    return await this.#running.calls.call('run', settings, cell, { signal, onProgress, onSample }).catch(error => {
      if (!isErrorCode(error, 'CANCELLED') || !signal.aborted) throw error
      throw new MurmurError({ code: 'CANCELLED', message: 'The experiment was interrupted' })
    })
  }

  async close(): Promise<void> {
    await this.#running?.calls.idle()
    await this.#running?.thread.terminate()
    this.#running = undefined
  }
}

function start(): { thread: CalledThread; calls: ThreadCalls<CellCalls> } {
  const thread: CalledThread = startThread('cell', import.meta.url, undefined)
  const calls = new ThreadCalls<CellCalls>(thread, {
    code: 'TRAINER_FAILED',
    endError: ({ how, cause }) => new MurmurError({ code: 'TRAINER_FAILED', message: `A cell's thread ${how}`, cause }),
  })
  return { thread, calls }
}

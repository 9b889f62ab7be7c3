import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { startThread } from '../../core/thread.ts'
import { type CalledThread, ThreadCalls } from '../../core/thread-calls.ts'
import type { Settings } from '../specification/experiment.ts'
import type { CellRunInit, CellRunner } from './cell-runner.ts'
import type { CellOutcome } from './outcome.ts'
import type { CellInit } from './run-cell.ts'

/** A thread that computes cells in virtual time. */
export class CellThread implements CellRunner {
  readonly #thread: CalledThread = startThread('cell', import.meta.url, undefined)
  readonly #calls = new ThreadCalls<Pick<CellThread, 'run'>>(this.#thread, {
    code: 'TRAINER_FAILED',
    endError: ({ how, cause }) => new MurmurError({ code: 'TRAINER_FAILED', message: `A cell's thread ${how}`, cause }),
  })

  async run(
    settings: Settings,
    cell: CellInit,
    { signal, onProgress }: Omit<CellRunInit, 'directory'>,
  ): Promise<{ outcome: CellOutcome; wallSeconds: number }> {
    signal.throwIfAborted()
    return await this.#calls.call('run', settings, cell, { signal, onProgress }).catch(error => {
      if (!isErrorCode(error, 'CANCELLED') || !signal.aborted) throw error
      throw new MurmurError({ code: 'CANCELLED', message: 'The experiment was interrupted' })
    })
  }

  async close(): Promise<void> {
    await this.#calls.idle()
    await this.#thread.terminate()
  }
}

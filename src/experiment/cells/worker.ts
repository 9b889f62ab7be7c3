import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { runThread } from '../../core/threads/thread.ts'
import { type CallPort, ThreadCalls } from '../../core/threads/thread-calls.ts'
import { systemClock } from '../../core/time/clock.ts'
import type { CellCalls } from './cell-thread.ts'
import { runCell } from './run-cell.ts'
import type { TestSets } from './scorer.ts'

/** Milliseconds between two progress messages. */
const PROGRESS_MS = 200

const testSets: TestSets = new Map()

/** Entry point of a thread that computes cells, one after the other. */
runThread(async (port: CallPort) =>
  new ThreadCalls(port, { code: 'TRAINER_FAILED' }).serve<CellCalls>({
    async retainedBytes() {
      collectGarbage()
      const { heapUsed, external } = process.memoryUsage()
      return heapUsed + external
    },
    async run(settings, cell, init) {
      const begun = systemClock.now()
      let reported = begun
      const onProgress = (fraction: number): void => {
        if (systemClock.now() - reported < PROGRESS_MS) return
        reported = systemClock.now()
        init.onProgress(fraction)
      }
      const outcome = await runCell(settings, cell, { ...init, onProgress, testSets })
      return { outcome, wallSeconds: (systemClock.now() - begun) / 1000 }
    },
  }),
)

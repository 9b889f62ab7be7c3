import type { Tokenising } from '../compute/data/tokens/tokenise.ts'
import { type Clock, systemClock } from '../core/time/clock.ts'
import { tokenisingReport } from '../peer/starting/setup/tokenising-report.ts'
import type { FetchInit, ModelProgress } from '../pretrained/model-progress.ts'
import { recorder } from '../run/records/recorder.ts'
import type { Reporter, TaskContext, TaskView } from './context.ts'
import { formatBytes, formatDuration, formatPercent } from './format.ts'

/** The size below which no progress is shown. Smaller files arrive before a line about them could be read. */
const SMALL_BYTES = 5_000_000

/** Shows downloads and conversions during `task`, one line each, and nothing where there are none. */
export async function showFetching<T>(
  { output, signal, clock }: TaskContext,
  task: (init: FetchInit) => Promise<T>,
): Promise<T> {
  let view: Promise<TaskView> | undefined
  let first: { progress: ModelProgress; time: number } | undefined
  const nextView = async (last: typeof view) => {
    await last?.then(shown => shown.stop())
    return await output.taskProgress()
  }
  const onProgress = (progress: ModelProgress) => {
    if (progress.bytes && progress.bytes.total < SMALL_BYTES) return
    if (first?.progress.task !== progress.task) {
      first = { progress, time: clock.now() }
      view = nextView(view)
    }
    const since = first.progress
    const ms = clock.now() - first.time
    void view?.then(shown => shown.show(() => [fetchingLine(progress, since, ms)]))
  }
  try {
    return await task({ signal, onProgress, onWarning: message => output.warn(message) })
  } finally {
    await view?.then(shown => shown.stop())
  }
}

/**
 * Formats a download's progress, with its speed and the time left once these are known.
 * @param first the progress `ms` ago, because a resumed download does not begin at 0
 */
export function fetchingLine({ task, bytes }: ModelProgress, first: ModelProgress, ms: number): string {
  if (!bytes) return task
  const { done, total } = bytes
  const line = `${task}, ${formatPercent(done / total)} of ${formatBytes(total)}`
  const perMs = (done - (first.bytes?.done ?? 0)) / ms
  if (ms < 1000 || perMs <= 0 || done === total) return line
  return `${line}, ${formatBytes(1000 * perMs)}/s, ${formatDuration((total - done) / perMs)} left`
}

/** Shows the progress of tokenising during `task`, for commands without a peer. */
export async function showTokenising<T>(
  output: Reporter,
  task: (onTokenising: (progress: Tokenising) => void) => Promise<T>,
): Promise<T> {
  const view = await output.peerProgress({ shape: 'peer' })
  try {
    return await task(tokenisingReport(recorder({ clock: systemClock, sinks: [view] }, 'this command'), systemClock))
  } finally {
    view.stop()
  }
}

/** The milliseconds of work that must have been seen before there is an estimate. */
const LEAST_MS = 2000

/**
 * Estimates a task's remaining milliseconds from the share that is done. The pace counts from the first call, because the work before it
 * includes loading and warming up. There is no estimate until that pace is known.
 */
export function timeLeft(clock: Pick<Clock, 'now'>): (done: number) => number | undefined {
  let first: { time: number; done: number } | undefined
  return done => {
    first ??= { time: clock.now(), done }
    const elapsed = clock.now() - first.time
    return elapsed >= LEAST_MS && done > first.done ? (elapsed * (1 - done)) / (done - first.done) : undefined
  }
}

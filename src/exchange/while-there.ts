import { discard } from '../core/debug-log.ts'
import { MurmurError } from '../core/errors.ts'
import type { ExchangeFailure } from '../core/events/telemetry.ts'
import { type Clock, stopwatch } from '../core/time/clock.ts'
import { failureOf } from './failure.ts'

/** Milliseconds between two checks of a peer. */
const LOOK_MS = 1000

/**
 * The task ends once its peer is gone, and has been silent at this many checks in a row. Until then the peer may finish
 * what it does for others.
 */
const SILENT_LOOKS = 2

/** This process stood still if a check came this many milliseconds late. */
const STANDSTILL_MS = 2000

/** Failures that follow from a standstill. */
const OWN_FAULTS: ReadonlySet<ExchangeFailure> = new Set(['timed-out', 'broken', 'unreachable'])

interface Watched {
  /** Whether the peer is in the run, as far as this one knows. */
  isThere(): boolean
  /** Bytes that the task has sent and received: the peer is silent while there are no more. @default silent while it is not there */
  moved?(): number
  /** Asks a silent peer whether it is there. @default nobody asks */
  recheck?(): void
}

/**
 * Runs a task with a signal that fires when `parent` does, or when the peer that it needs is gone: a machine without power closes no
 * stream. The task's own deadline belongs inside, or a standstill looks like the peer's delay.
 * @throws MurmurError `CANCELLED` if the task failed because this process was itself frozen or asleep: no peer is to blame
 */
export async function whileThere<T>(
  clock: Clock,
  { isThere, moved, recheck }: Watched,
  parent: AbortSignal,
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  parent.throwIfAborted()
  const there = new AbortController()
  const ended = new AbortController()
  let [sinceLook, stoodStill] = [stopwatch(clock), false]
  const isLate = () => !there.signal.aborted && sinceLook() > LOOK_MS + STANDSTILL_MS
  const watch = async () => {
    for (let [before, silent] = [moved?.(), 0]; ; before = moved?.()) {
      await clock.sleep(LOOK_MS, ended.signal)
      const isSilent = moved ? moved() === before : !isThere()
      silent = isSilent && !isLate() ? silent + 1 : 0
      stoodStill ||= isLate()
      sinceLook = stopwatch(clock)
      if (silent >= SILENT_LOOKS && !isThere()) return there.abort(gone())
      if (silent > 0) recheck?.()
    }
  }
  const follow = () => {
    stoodStill ||= isLate()
    there.abort(parent.reason)
    ended.abort(ENDED)
  }
  parent.addEventListener('abort', follow, { once: true })
  watch().catch(discard('watching a partner')) // the task ended first
  try {
    return await task(there.signal)
  } catch (error) {
    stoodStill ||= isLate()
    if (!stoodStill || !OWN_FAULTS.has(failureOf(error))) throw error
    throw new MurmurError({ code: 'CANCELLED', message: 'This process was suspended', cause: error })
  } finally {
    parent.removeEventListener('abort', follow)
    ended.abort(ENDED)
  }
}

/** The reason with which the watch is cancelled. The exception that `abort` creates by default costs more. */
const ENDED = 'ended'

function gone(): MurmurError {
  return new MurmurError({ code: 'PEER_UNREACHABLE', message: 'The peer is no longer in the run' })
}

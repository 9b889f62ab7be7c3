import type { Clock } from '../../../core/time/clock.ts'
import { abortable } from '../../../core/time/deadline.ts'

const POLL_MS = 1000

/** Returns why the peer may not train at present; undefined if it may. Never rejects. */
export type PauseReason = () => Promise<string | undefined>

/** Runs `work` with a signal that also fires when a pause is due. @returns the reason of that pause */
export async function untilPause(
  clock: Clock,
  pauseReason: PauseReason,
  work: (signal: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<string | undefined> {
  const ended = new AbortController()
  const due = new AbortController()
  // `nextReason` rejects only when the work has ended first, so no pause was due.
  const changed = nextReason(clock, pauseReason, undefined, ended.signal).catch(() => undefined)
  void changed.then(reason => reason && due.abort(reason))
  await work(AbortSignal.any([signal, due.signal])).finally(() => ended.abort())
  return await changed
}

/** Resolves with the reason for a pause once it differs from `current`. Rejects with the signal's reason. */
export async function nextReason(
  clock: Clock,
  pauseReason: PauseReason,
  current: string | undefined,
  signal: AbortSignal,
): Promise<string | undefined> {
  for (;;) {
    await clock.sleep(POLL_MS, signal)
    const reason = await abortable(pauseReason(), signal)
    if (reason !== current) return reason
  }
}

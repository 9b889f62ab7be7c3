import type { Clock } from '../../core/time/clock.ts'
import { isLeftOut } from '../member/vitals.ts'
import type { RunProgress } from '../progress/run-progress.ts'

const LOOK_MS = 500
/** Milliseconds without any site's progress for which neighbours may say that they still wait. Nobody can verify that. */
const MOST_PLEADED_MS = 1_800_000
/** More hops than any swarm has. */
const EVERYWHERE = 64

interface SwarmWait extends Pick<RunProgress, 'roster' | 'reports' | 'pacer' | 'ownReport'> {
  clock: Clock
  hasAdvanced(): boolean
}

/**
 * In a large swarm, a site waits only for its own neighbours. Call this when they are done: it waits until that holds at all sites, so
 * that they begin the final mean together. Each site is done within one hop more than the least of its neighbours (Szymanski et al. 1985).
 */
export async function awaitSwarm(
  { clock, roster, reports, pacer, ownReport, hasAdvanced }: SwarmWait,
  signal: AbortSignal,
): Promise<void> {
  const tell = (hops: number): void => {
    if (hops === ownReport.told.doneWithin) return
    ownReport.tell({ doneWithin: hops })
    reports.publish()
  }
  const patienceMs = MOST_PLEADED_MS + pacer.awayMs
  for (let end = clock.now() + patienceMs; ownReport.told.doneWithin <= roster.hops && clock.now() < end; ) {
    await roster.changed.wait(LOOK_MS, signal)
    signal.throwIfAborted()
    const finished = roster.followed().filter(site => site.hasFinished && !isLeftOut(site))
    tell(1 + Math.min(EVERYWHERE, ...finished.map(({ report }) => report?.doneWithin ?? EVERYWHERE)))
    if (hasAdvanced()) end = clock.now() + patienceMs
  }
  tell(EVERYWHERE)
}

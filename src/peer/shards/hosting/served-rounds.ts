import type { Hosting } from '../../member/hosting.ts'
import type { SwarmMember } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'

const LOOK_MS = 250

/**
 * Takes the host of a later stage or slice through the averaging rounds of a synchronous algorithm, until the signal
 * fires. Its own steps depend on the calls that it gets, so it begins a round when the sites begin theirs. It answers
 * calls meanwhile, since a host that waited for the others would hold up the very sites that they are waiting for.
 */
export async function followRounds(
  { member, roster }: { member: SwarmMember } & Pick<RunProgress, 'roster'>,
  sites: NonNullable<Hosting['servedSites']>,
  signal: AbortSignal,
): Promise<void> {
  for (let passed = Infinity; !signal.aborted; await roster.changed.wait(LOOK_MS, signal)) {
    const { barriers } = member.averaging.averager
    if (!barriers) return
    passed = Math.min(passed, sites.step)
    if (!member.life.isReady || sites.step < barriers.after(passed)) continue
    await barriers.synchronize(sites.step, signal)
    // Rounds that the sites have passed meanwhile are left out, so that all hosts go on with the same one.
    passed = sites.step
  }
}

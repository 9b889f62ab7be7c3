import { messageOf } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import { ENDS_ALONE, type Ending, lingerMs } from '../member/ending.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import { isLeftOut } from '../member/vitals.ts'
import type { Site } from '../sites/roster.ts'
import type { FinishSettings } from './finish.ts'

const LOOK_MS = 500

/**
 * Ends the run at a site that has withdrawn from averaging because its setup differs from the others'. The site adds
 * nothing to the final model, and fetches the one on which most others agree.
 */
export async function finishLeftOut(
  components: SwarmMemberComponents,
  member: Pick<SwarmMember, 'life'>,
  init: FinishSettings,
  signal: AbortSignal,
): Promise<Ending> {
  const { telemetry, clock } = components
  const { roster, pacer } = init
  member.life.announceFinished()
  if (init.finalMean === false) return ENDS_ALONE
  await pacer.awaitEnd(signal)
  const others = (): Site[] => roster.followed().filter(site => !isLeftOut(site))
  const end = clock.now() + lingerMs(init)
  while (others().some(({ report }) => !report?.result) && clock.now() < end && !signal.aborted)
    await roster.changed.wait(LOOK_MS, signal)
  signal.throwIfAborted()
  const byModel = Map.groupBy(others(), ({ report }) => report?.result?.model)
  byModel.delete(undefined)
  const [model, holders = []] = [...byModel].sort(([, a], [, b]) => b.length - a.length)[0] ?? []
  let failure = 'no other site has finished'
  for (const { peer } of holders) {
    try {
      await init.recovery.adoptFinal(peer, model, signal)
    } catch (error) {
      signal.throwIfAborted()
      failure = messageOf(error)
      continue
    }
    await init.evaluate()
    const members = roster.sites.filter(site => roster.isPresent(site)).map(site => site.peer)
    return { ...ENDS_ALONE, expectsMean: true, isMean: true, members }
  }
  warn(telemetry, 'final-model-missed', `This site was left out, and did not get the others' model: ${failure}`)
  return { ...ENDS_ALONE, expectsMean: true }
}

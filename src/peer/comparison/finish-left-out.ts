import { messageOf } from '../../core/errors.ts'
import { release } from '../../core/long-vector.ts'
import { warn } from '../../core/telemetry.ts'
import { adoptModel } from '../checkpoint/model-state.ts'
import { ENDS_ALONE, type Ending, type FinishSettings, lingerMs } from '../ending/finish.ts'
import { fetchParameters } from '../keeping/result-protocol.ts'
import type { Site } from '../progress/roster.ts'
import { runId } from '../specification/run-id.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import { isLeftOut } from './vitals.ts'

const LOOK_MS = 500

/** The ending of a site that has withdrawn: it adds nothing, and takes the model on which most others agree. */
export async function finishLeftOut(
  components: SwarmMemberComponents,
  member: SwarmMember,
  init: FinishSettings,
  signal: AbortSignal,
): Promise<Ending> {
  const { trainer, telemetry, clock } = components
  const { roster, pacer } = init.progress
  telemetry.record({ type: 'state', state: 'lingering' })
  member.membership.update({ state: 'lingering' })
  if (init.finalMean === false) return ENDS_ALONE
  await pacer.awaitEnd(signal)
  const others = (): Site[] => roster.followed().filter(site => !isLeftOut(site))
  const end = clock.now() + lingerMs(init)
  while (others().some(({ report }) => !report?.result) && clock.now() < end && !signal.aborted)
    await roster.news.next(LOOK_MS, signal)
  signal.throwIfAborted()
  const byModel = Map.groupBy(others(), ({ report }) => report?.result?.model)
  byModel.delete(undefined)
  const [model, holders = []] = [...byModel].sort(([, a], [, b]) => b.length - a.length)[0] ?? []
  const source = {
    ...components,
    scratch: trainer.scratch?.bind(trainer),
    layout: trainer.layout,
    run: runId(init.specification),
  }
  let failure = 'no other site has finished'
  for (const { peer } of holders) {
    try {
      const { parameters } = await fetchParameters(source, { peer, model }, signal)
      await adoptModel(trainer, parameters, member.progress.step)
      await member.shared?.reset(undefined, parameters)
      release(parameters)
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

import type { SharedModel } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import { ENDS_ALONE, type Ending, type FinishSettings, lingerMs } from './finish.ts'
import { linger } from './linger.ts'

/** Milliseconds that finished sites give each other, however short the linger. */
const LEAST_AGREEMENT_MS = 30_000

/** `finishTogether` where the sites share a model already: they only make sure that all hold the same updates. */
export async function finishShared(
  components: SwarmMemberComponents,
  member: SwarmMember,
  init: FinishSettings & { shared: SharedModel },
  signal: AbortSignal,
): Promise<Ending> {
  const { trainer, telemetry } = components
  const { shared } = init
  const expectsMean = init.finalMean !== false
  const announce = async (): Promise<void> => {
    telemetry.record({ type: 'state', state: 'lingering' })
    member.membership.update({ state: 'lingering' })
  }
  await shared.flush(signal)
  await linger(components, member, { ...init, ms: lingerMs(init), announce }, signal)
  const sites = (): PeerId[] => (expectsMean ? member.circles[0]!.finished() : [])
  if (sites().length === 0 && !shared.hasUpdates) return { ...ENDS_ALONE, expectsMean }
  const { members, isShared } = await shared.agree(sites, Math.max(LEAST_AGREEMENT_MS, lingerMs(init)), signal)
  const state = await trainer.save()
  await shared.copy(state.parameters)
  await trainer.restore(state)
  if (isShared) await init.evaluate()
  return { ...ENDS_ALONE, expectsMean, members, isMean: isShared }
}

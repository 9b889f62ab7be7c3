import type { SharedModel } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'
import { restoreModel, stateToKeep } from '../../run/checkpoint/model-state.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import { ENDS_ALONE, type Ending, type FinishSettings, lingerMs } from './finish.ts'
import { linger } from './linger.ts'

/** Milliseconds that finished sites give each other, however short the linger. */
const LEAST_AGREEMENT_MS = 30_000

const UNSAVED_MS = 10_000

/** `finishTogether` where the sites share a model already: they only make sure that all hold the same updates. */
export async function finishShared(
  components: SwarmMemberComponents,
  member: SwarmMember,
  init: FinishSettings & { shared: SharedModel },
  signal: AbortSignal,
): Promise<Ending> {
  const { trainer, clock } = components
  const { shared } = init
  const expectsMean = init.finalMean !== false
  // Sites that are through sooner must not give this one up.
  await shared.flush(signal, Math.max(lingerMs(init), 1000 * init.specification.heartbeat.timeout) / 2)
  init.progress.deliveries.onFlushed()
  // The others hold this site's work, so only a long wait is worth a checkpoint.
  const over = new AbortController()
  const saving = clock.sleep(UNSAVED_MS, over.signal).then(
    () => init.save(),
    () => {},
  )
  try {
    await linger(components, member, { ...init, ms: lingerMs(init), save: async () => {} }, signal)
  } finally {
    over.abort('the wait is over')
    await saving
  }
  const sites = (): PeerId[] => (expectsMean ? member.shardGroups[0]!.finished() : [])
  if (sites().length === 0 && shared.isBehindTrainer) return { ...ENDS_ALONE, expectsMean }
  const members = await shared.agree(sites, Math.max(LEAST_AGREEMENT_MS, lingerMs(init)), signal)
  await restoreModel(trainer, await stateToKeep(trainer, shared))
  const isMean = members.length > 1
  if (isMean) await init.evaluate()
  return { ...ENDS_ALONE, expectsMean, members, isMean }
}

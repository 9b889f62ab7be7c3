import { warn } from '../../core/events/telemetry.ts'
import { adoptModel, type ModelState, restoreModel } from '../../run/checkpoint/model-state.ts'
import type { Adopted } from '../member/common-model.ts'
import type { EndingActions } from '../member/ending.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import type { RunProgress } from '../progress/run-progress.ts'

export interface AdoptComponents
  extends SwarmMemberComponents,
    Pick<EndingActions, 'setAside'>,
    Pick<RunProgress, 'common' | 'history' | 'models' | 'roster' | 'ownProgress'> {
  member: SwarmMember
}

/**
 * Replaces this site's model with another, under any algorithm: sets its parameters, its version (whose steps it holds)
 * and its step. Call it only while the trainer and the averager are idle.
 */
export async function adopt(
  { trainer, member, history, models, roster, ownProgress, common }: Omit<AdoptComponents, 'setAside'>,
  model: Adopted,
): Promise<void> {
  const { parameters, version } = model
  const isRollback = (version?.rollbacks ?? 0) > history.rollbacks
  const before = member.progress.step
  const done = version?.done ?? Math.max(history.done, roster.front())
  const step = ownProgress.moveTo({ done, step: Math.max(model.step ?? before, isRollback ? 0 : before) })
  // An inexact model is taken when few steps are left, too few to warm a new optimizer up.
  if (parameters && model.origin?.logs?.isInexact && !trainer.paged)
    await restoreModel(trainer, { ...(await trainer.save()), parameters, step })
  else if (parameters) await adoptModel(trainer, parameters, step)
  else if (trainer.paged) trainer.paged.step = step
  else if (step !== before) await trainer.restore({ ...(await trainer.save()), step })
  await common.onAdopted({ ...model, step })
  member.moveTo(step)
  if (version) history.adopt(version, done, !parameters)
  else history.done = done
  // After a rollback, absent sites will go back too. Lowering their progress makes this site wait for them, instead of
  // repeating all those steps without them.
  for (const site of isRollback ? roster.sites : [])
    if (site.done && !roster.isPresent(site)) site.done = Math.min(site.done, done)
  models.beginLineage()
}

/** Saves this site's model before another replaces it, and warns of the steps that are lost. */
export async function giveUp(
  { setAside, telemetry }: AdoptComponents,
  own: ModelState,
  { lost, gained, isRollback }: { lost: number; gained: number; isRollback: boolean },
): Promise<void> {
  const path = await setAside(own, 'own-model')
  const taken = isRollback ? 'the model that the organizer went back to' : 'the prevailing model'
  const message = `This site gives up about ${lost} steps, counted over all sites, for ${taken}, which holds ${gained}`
  warn(telemetry, 'work-given-up', `${message}. Its former model ${path ? `is in ${path}` : 'could not be saved'}`)
}

import type { LogCounts } from '../../core/log-counts.ts'
import type { LongSource } from '../../core/long-vector.ts'
import { warn } from '../../core/telemetry.ts'
import type { AsideFolder } from '../../run/checkpoint/checkpoint-store.ts'
import { adoptModel, inMemory, type ModelState } from '../../run/checkpoint/model-state.ts'
import type { SplitModel } from '../shards/hosting/split-model.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import type { RunProgress } from '../training/progress/run-progress.ts'
import type { Claim } from './claim.ts'

export interface AdoptComponents extends SwarmMemberComponents {
  member: SwarmMember
  progress: RunProgress
  split?: Pick<SplitModel, 'catchUp'> | undefined
  /** Stores a model that this site does not go on with. @returns its path, unless that failed */
  keep(state: ModelState, folder: AsideFolder): Promise<string | undefined>
}

interface Adopted extends Partial<Pick<Claim, 'version' | 'generation' | 'checksum'>> {
  /** @default the site has them already */
  parameters?: LongSource | undefined
  logs?: LogCounts | undefined
  /** Where sites train freely. Elsewhere the step follows from the version. */
  step?: number
}

/** Makes a model this site's own, under any algorithm: parameters, version and step. Trainer and averager must be idle. */
export async function adopt({ trainer, member, progress }: AdoptComponents, model: Adopted): Promise<void> {
  const { history, models, roster } = progress
  const { parameters, version } = model
  const isRollback = (version?.rollbacks ?? 0) > history.rollbacks
  const before = member.progress.step
  const done = version?.done ?? Math.max(history.done, roster.front())
  const step = progress.moveTo({ done, step: Math.max(model.step ?? before, isRollback ? 0 : before) })
  if (parameters) {
    await adoptModel(trainer, parameters, step)
    await member.shared?.reset(model.logs, parameters)
    member.commonMean?.set((await inMemory(parameters)).slice(), { step, generation: model.generation ?? 0 })
  } else if (trainer.paged) trainer.paged.step = step
  else if (step !== before) await trainer.restore({ ...(await trainer.save()), step })
  member.moveTo(step)
  if (version) history.adopt(version, done, !parameters)
  else history.done = done
  // Absent sites will go back too, so this one must not repeat all those steps without them.
  for (const site of isRollback ? roster.sites : [])
    if (site.done && !roster.isPresent(site)) site.done = Math.min(site.done, done)
  if (models.checksum !== undefined) models.checksum = model.checksum ?? 0
  models.beginLineage()
}

/** Saves this site's model before another replaces it, and says what that costs. */
export async function giveUp(
  { keep, telemetry }: AdoptComponents,
  own: ModelState,
  { lost, gained, isRollback }: { lost: number; gained: number; isRollback: boolean },
): Promise<void> {
  const path = await keep(own, 'own-model')
  const taken = isRollback ? 'the model that the organizer went back to' : 'the prevailing model'
  const message = `This site gives up about ${lost} steps, counted over all sites, for ${taken}, which holds ${gained}`
  warn(telemetry, 'work-given-up', `${message}. Its former model ${path ? `is in ${path}` : 'could not be saved'}`)
}

import { discard } from '../../core/debug-log.ts'
import { warn } from '../../core/events/telemetry.ts'
import { warnIfRelayed } from '../connection/relay-warning.ts'
import { warnIfAlone } from '../connection/warn-if-alone.ts'
import type { ServiceStart } from '../member/services.ts'
import { awaitQuorum } from '../progress/await-start.ts'
import { leastQuorum, quorumWaiver } from '../progress/start-rule.ts'
import type { LocalSite } from './local-site.ts'
import { pauseUntilAllowed } from './steps.ts'

/** Compares the site's checkpoint with the run that it has just joined. */
export function restartOf({ init: { resumed }, progress }: LocalSite): Omit<ServiceStart, 'signal'> {
  // A snapshot and the start of a new training round name no hosts, or have no steps.
  const hasRestarted = resumed?.hosts !== undefined && resumed.step > 0 && !progress.outcome.result
  const savedRollbacks = resumed?.progress?.modelVersion?.rollbacks ?? 0
  return { hasRestarted, hasRolledBack: hasRestarted && progress.history.rollbacks > savedRollbacks }
}

/** Starts the background tasks that watch links and hosts until the signal fires. */
export function watchSwarm({ components, init, member, common, hosting }: LocalSite, signal: AbortSignal): void {
  const { joins, quorum = 1, specification } = init
  const tasks = [warnIfRelayed(components, signal), ...hosting.watch(signal)]
  if (joins && quorum === 1 && !init.awaitsPartner && !common.isMasked)
    tasks.push(warnIfAlone({ ...components, membership: member.membership }, specification.heartbeat.timeout, signal))
  for (const task of tasks) task.catch(discard('watching the training'))
}

/** Scores the starting model, and waits for the site's limits, its quorum and other hosts. @returns false if it is not to train */
export async function awaitFirstStep(site: LocalSite, signal: AbortSignal): Promise<boolean> {
  const { components, init, life, member, hosting, progress, scorecard } = site
  const pauseReason = await components.pauseReason?.()
  if (pauseReason && !(await pauseUntilAllowed(site, pauseReason, signal))) return false

  // A stage or slice has no loss until the others have hosts.
  const measured = hosting.form === 'cut' ? undefined : scorecard.measureBefore(signal)
  // A joiner completes the quorum only when it can train, but a founder must hold back joiners from the start.
  if (init.introducer) await measured
  const quorum = leastQuorum(init)
  member.membership.update({ quorum: quorum > 1 ? quorum : undefined })
  life.enter('waiting')
  await measured
  await site.checkpointing.beforeSteps()
  components.trainer.onJoined?.()
  warnIfUnheard(site)

  const isWaived = quorumWaiver({ ...components, ...progress }, init)
  const isOver = (): boolean => site.keepers.hasFinal || isWaived()
  await awaitQuorum(components, member, { ...init, isOver, waiting: progress.waiting, roster: progress.roster }, signal)
  await hosting.awaitExperts(signal)
  await progress.ownProgress.awaitFirstReports(signal)
  // A run that has ended needs nobody, and might wait for ever.
  if (!site.runLength.isReached) await hosting.awaitHosts(signal)
  if (hosting.moving.aborted) return false
  if (!measured) await scorecard.measureBefore(signal)
  return true
}

function warnIfUnheard({ components: { trainer, telemetry }, init, scorecard }: LocalSite): void {
  if (!init.specification.evaluation.patience || (trainer.evaluate && !scorecard.scores.withheld)) return
  const message = "This site shares no validation loss, so early stopping goes by the other sites' alone"
  warn(telemetry, 'early-stopping-blind', message)
}

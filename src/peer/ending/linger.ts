import type { Clock } from '../../core/time/clock.ts'
import { release } from '../../core/vectors/long-vector.ts'
import { type ModelState, restoreModel, saveModel } from '../../run/checkpoint/model-state.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { LATE_WORK } from '../member/ending.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import { isLeftOut } from '../member/vitals.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import type { Recovery } from '../recovery/recovery.ts'
import type { Site } from '../sites/roster.ts'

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
async function awaitSwarm(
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

export interface LingerInit
  extends Pick<RunProgress, 'plan' | 'roster' | 'pacer' | 'reports' | 'models' | 'common' | 'ownReport'> {
  specification: RunSpecification
  /** The seconds that a peer waits for others: see `FinishInit`. */
  linger?: number
  recovery: Recovery
  /** Writes a checkpoint, of this state if given. Never rejects. */
  save(state?: ModelState): Promise<void>
}

/**
 * Saves, announces that this site has finished, and answers the others until they have too. Call it after the site's
 * last step.
 * @returns whether they went on for long, in which case this site has gone back to its own last parameters
 */
export async function linger(
  { clock, trainer }: SwarmMemberComponents,
  member: Pick<SwarmMember, 'averaging' | 'hosting' | 'life' | 'unfinished'>,
  init: LingerInit & { ms: number; onAnnounced?(): Promise<void> },
  signal: AbortSignal,
): Promise<boolean> {
  const { plan, roster, pacer, reports, models, common } = init
  const { lineage } = models
  const isInStep = (done = 0): boolean => plan.pace.sites === 'needed' && done >= 1 - LATE_WORK.share
  // A shared model has no final mean, in which a site's own parameters could still count.
  const mayGoBack = plan.pace.sites !== 'replaceable' && !plan.cut.aborted && !common.isReplicated
  const others = mayGoBack ? roster.followed() : []
  const behind = others.filter(site => !site.hasFinished && !site.isExcused && !isInStep(site.done))
  const own = behind.length > 0 ? await saveModel(trainer) : undefined
  // A heartbeat may be many steps old, so the last report counts even if no new one can be had.
  const steps = behind.map(async site => {
    await reports.exchangeReports(site.peer, signal)
    return Math.max(site.report?.progress?.step ?? 0, site.status!.step)
  })
  // The wait may be long, and the machine may not survive it.
  if (roster.sites.length > 0) await init.save(own)
  member.life.announceFinished()
  await init.onAnnounced?.()
  let end = clock.now() + init.ms
  // A split model is finished only with its slowest host. Elsewhere, a user's own `--linger` is the whole wait of a free peer.
  const isPatient = init.linger === undefined || plan.pace.sites === 'needed'
  const isWorthWaiting = (site: Site): boolean =>
    Boolean(member.hosting.versions || (site.hasParticipated && (isPatient || member.hosting.form === 'mixture')))
  const hasAdvanced = stepWatch(() => roster.sites.filter(isWorthWaiting), plan.steps)
  await init.recovery.settle(async interrupted => {
    if (plan.pace.sites === 'needed') {
      await pacer.awaitEnd(interrupted)
      end = clock.now() + init.ms
    }
    while (clock.now() < end && isIncomplete(member, init) && !interrupted.aborted) {
      await clock.sleep(init.specification.heartbeat.interval * 500, signal)
      if (hasAdvanced()) end = clock.now() + init.ms
    }
  }, signal)
  if (roster.isLarge && isPatient)
    await awaitSwarm({ ...init, clock, hasAdvanced: stepWatch(() => roster.sites, plan.steps) }, signal)
  if (!own) return false
  const before = await Promise.all(steps)
  const isEarly =
    lineage === models.lineage &&
    behind.some(
      ({ status, hasParticipated, hasFinished }, i) =>
        hasParticipated &&
        status!.step - before[i]! > Math.max(LATE_WORK.steps, hasFinished ? LATE_WORK.share * status!.step : 0),
    )
  if (isEarly) {
    // Averaging without training has pulled the model towards sites that have forgotten this one's data.
    await member.averaging.stop()
    await restoreModel(trainer, own)
  }
  release(own.parameters)
  return isEarly
}

/** @returns a function that says whether one of these sites has come closer to its last step since the last call */
function stepWatch(sites: () => readonly Site[], steps = 0): () => boolean {
  const reached = new Map<Site, number>()
  const stepOf = ({ status, report }: Site): number =>
    Math.min(steps, Math.max(status?.step ?? 0, report?.progress?.step ?? 0))
  return () => {
    const advanced = sites().filter(site => stepOf(site) > (reached.get(site) ?? 0))
    for (const site of advanced) reached.set(site, stepOf(site))
    return advanced.length > 0
  }
}

/** Whether a peer is yet to finish that the pacer does not wait for. */
function isIncomplete(
  member: Pick<SwarmMember, 'averaging' | 'hosting' | 'life' | 'unfinished'>,
  init: LingerInit,
): boolean {
  const { plan, roster } = init
  if (plan.pace.sites !== 'needed') return member.unfinished() > 0 || (!plan.cut.aborted && member.hosting.lacksHost())
  const awaitsHost = roster.sites.some(site => site.hostsLaterShard && roster.isPresent(site) && !site.hasFinished)
  return awaitsHost || (member.hosting.form === 'cut' && !plan.cut.aborted && member.hosting.lacksHost())
}

import type { RunReport, SiteScores } from '../../core/events/run-report.ts'
import type { RunResult } from '../../core/events/telemetry.ts'
import { type ModelVersion, stepsOf } from '../../core/model/model-version.ts'
import { clearlyLowerLoss } from '../../run/records/best-scores.ts'
import { shareable } from '../disclosure/disclosure.ts'
import { conclude } from '../ending/conclude.ts'
import { finishLeftOut } from '../ending/finish-left-out.ts'
import { ENDS_ALONE, type Ending, lingerMs } from '../member/ending.ts'
import type { TrialScore } from '../member/hosting.ts'
import { buildReport, mergeReports, reportEvent } from '../training/report/build-report.ts'
import { warnIfWorse } from '../training/report/warn-if-worse.ts'
import { transferTimeout } from '../transfer/state-protocol.ts'
import type { LocalSite } from './local-site.ts'

/** Milliseconds that the others get to say which model they hold, however short the linger. */
const LEAST_RESULTS_MS = 5000

/**
 * Ends a site's run after its last step: it arrives at the final model, measures it, and shares the result. Rejects
 * with the signal's reason.
 */
export async function endRun(site: LocalSite, signal: AbortSignal): Promise<void> {
  const { components, init, member, hosting, progress, recovery, keepers, checkpointing } = site
  const ending = await averageWithOthers(site, signal)
  // The ending needs the trainer, and the hosts of a split model are about to tell what has reached their best/.
  if (hosting.best) await site.restorePoints.stop()
  else site.restorePoints.onEnding()
  await member.averaging.stop()
  recovery.close()
  const kept = ending.isMean || ending.refusedMean ? undefined : await keepers.adoptFinal(recovery, signal)
  const waitMs = resultsMs(site)
  const shards = await hosting.assemble(waitMs, signal)
  const { scores, version } = await scoreFinalModel(site, { ending, kept, waitMs }, signal)
  const ended = { ...init, ...progress, ending, scores, kept, shards, waitMs }
  const result = await conclude(components, member, ended, signal)
  await tryBestShards(site, result, waitMs, signal)
  const report = await writeReport(site, result, kept, version)
  if (!member.isLeftOut) warnIfWorse({ ...components, ...progress }, scores, report)
  if (!member.isLeftOut) await keepers.handOver(report, { waitMs, save: checkpointing.save }, signal)
}

/** Waits for the other sites, and leaves in the trainer the model that they end with, if the run has one. */
function averageWithOthers(site: LocalSite, signal: AbortSignal): Promise<Ending> | Ending {
  const { components, init, life, member, common, hosting, progress, recovery, keepers, validation } = site
  const { save, setAside } = site.checkpointing
  const actions = { save, setAside, evaluate: () => validation.measure(signal) }
  // The hosts of later stages and slices train on until they hear that the sites have finished.
  if (hosting.form === 'cut' && !member.averages) life.announceFinished()
  if (!member.averages || keepers.hasFinal) return ENDS_ALONE
  if (!member.isLeftOut) return common.finish(actions, signal)
  return finishLeftOut(components, member, { ...init, ...progress, ...actions, recovery }, signal)
}

/** Returns the longest wait for the others' results. A mixture's peers stay until the others have fetched their experts. */
function resultsMs({ components, init, hosting }: LocalSite): number {
  const transferMs = hosting.form === 'mixture' ? transferTimeout(components.trainer.layout.length) : 0
  return Math.max(LEAST_RESULTS_MS, lingerMs(init), transferMs)
}

/** @returns this site's scores, and the model's version if that tells whose steps it holds */
async function scoreFinalModel(
  { components, member, hosting, progress, scorecard, validation, restorePoints }: LocalSite,
  { ending, kept, waitMs }: { ending: Ending; kept: RunReport | undefined; waitMs: number },
  signal: AbortSignal,
): Promise<{ scores: SiteScores; version: ModelVersion | undefined }> {
  // The other parts of a model may have taken their final mean only now.
  if (!ending.isMean || hosting.form === 'mixture' || hosting.form === 'cut') await validation.measure(signal)
  progress.ownProgress.onFinished()
  await scorecard.measureAfter(signal)
  const { scores } = scorecard
  const version = progress.pace.sites !== 'replaceable' && !kept ? progress.history.version : undefined
  if (version) scores.steps = stepsOf(version, components.transport.id)
  // A later stage works on the others' batches, which they count.
  if (!member.hasText) scores.steps = null
  if (!kept) await restorePoints.compareOwnBest(waitMs, signal)
  const best = await restorePoints.finalScore()
  if (best) scores.best = best
  return { scores, version }
}

/** Scores a split run's best model exactly, if it seems clearly better than the final one, and tells the other peers. */
async function tryBestShards(
  { components, member, hosting, progress, scorecard, restorePoints }: LocalSite,
  result: RunResult,
  waitMs: number,
  signal: AbortSignal,
): Promise<void> {
  if (!hosting.best) return
  const { transport, reportStore } = components
  const { ownReport } = progress
  const { scores } = scorecard
  const { sites } = buildReport(
    progress,
    result,
    { self: transport.id, own: member.hasText ? scores : undefined },
    undefined,
  )
  // The stored report of a run that is started again has decided already.
  const isDue = reportStore?.report?.model !== result.model && clearlyLowerLoss(sites) !== undefined
  const score: TrialScore = async (values, canMeasure) => {
    await restorePoints.onTrial(values, canMeasure, signal)
    const best = await restorePoints.finalScore()
    if (best) scores.best = best
    ownReport.tell({ result: { ...ownReport.told.result!, scores: shareable(scores) } })
  }
  await hosting.best.tryOut({ isDue, waitMs }, score, signal)
}

/** Joins all sites' scores in the run's report, and records it. */
async function writeReport(
  { components, member, progress, scorecard, restorePoints }: LocalSite,
  result: RunResult,
  kept: RunReport | undefined,
  version: ModelVersion | undefined,
): Promise<RunReport> {
  const { telemetry, transport, reportStore } = components
  const author = { self: transport.id, own: member.hasText ? scorecard.scores : undefined }
  const report = buildReport(progress, result, author, kept ?? reportStore?.report)
  // Holders of the model have said how many of their steps it has.
  const isHolder = (id: string): boolean => progress.roster.get(id)?.report?.result?.model === result.model
  const sites = report.sites.map(site =>
    version && !isHolder(site.id) && reportStore?.report?.model !== result.model
      ? { ...site, steps: stepsOf(version, site.id) }
      : site,
  )
  scorecard.report = mergeReports(undefined, { ...report, sites }, transport.id)
  await restorePoints.onFinal({ ...report, sites })
  telemetry.record(reportEvent(scorecard.report))
  return scorecard.report
}

import { stepsOf } from '../../core/model-version.ts'
import { conclude } from '../ending/conclude.ts'
import { finishLeftOut } from '../ending/finish-left-out.ts'
import type { Ending } from '../member/ending.ts'
import { ENDS_ALONE, lingerMs } from '../member/ending.ts'
import { buildReport, mergeReports, reportEvent } from '../training/report/build-report.ts'
import { transferTimeout } from '../transfer/state-protocol.ts'
import type { LocalSite } from './local-site.ts'

/** Milliseconds that the others get to say which model they hold, however short the linger. */
const LEAST_RESULTS_MS = 5000

/**
 * Ends a site's run after its last step: it arrives at the final model, measures it, and shares the result. Rejects
 * with the signal's reason.
 */
export async function endRun(local: LocalSite, signal: AbortSignal): Promise<void> {
  const { components, life, member, hosting, progress, recovery, scorecard, keepers, restorePoints } = local
  const { telemetry, transport, reportStore } = components
  const { save, setAside } = local.checkpointing
  const init = { ...local.init, progress, recovery, save, setAside, evaluate: () => local.validation.measure(signal) }
  // The hosts of later stages and slices train on until they hear that the sites have finished.
  if (hosting.form === 'cut' && !member.averages) life.announceFinished()
  const isTogether = member.averages && !keepers.hasFinal
  const finish = (): Promise<Ending> =>
    member.isLeftOut ? finishLeftOut(components, member, init, signal) : local.common.finish(init, signal)
  const ending = isTogether ? await finish() : ENDS_ALONE
  await member.averaging.stop()
  recovery.close()
  const wantsKept = !ending.isMean && !ending.refusedMean
  const kept = wantsKept ? await keepers.adoptFinal(recovery, signal) : undefined
  // A mixture's peers stay until the others have fetched their experts.
  const waitMs = Math.max(
    LEAST_RESULTS_MS,
    lingerMs(init),
    hosting.form === 'mixture' ? transferTimeout(components.trainer.layout.length) : 0,
  )
  const shards = await hosting.assemble(waitMs, signal)
  // The other parts of a model may have taken their final mean only now.
  if (!ending.isMean || hosting.form === 'mixture' || hosting.form === 'cut') await init.evaluate()
  progress.onFinished()
  await scorecard.measureAfter(signal)
  const { scores } = scorecard
  const version = progress.pace.sites !== 'replaceable' && !kept ? progress.history.version : undefined
  if (version) scores.steps = stepsOf(version, transport.id)
  // A later stage works on the others' batches, which they count.
  if (!member.hasText) scores.steps = null
  const best = await restorePoints.finalScore()
  if (best) scores.best = best
  const result = await conclude(components, member, { ...init, ending, scores, kept, shards, waitMs }, signal)
  const author = { self: transport.id, own: member.hasText ? scores : undefined }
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
  if (!member.isLeftOut) await keepers.handOver(scorecard.report, { waitMs, save }, signal)
}

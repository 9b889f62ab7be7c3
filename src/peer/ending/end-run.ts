import { stepsOf } from '../../core/model-version.ts'
import type { RestorePoints } from '../recovery/rollback/restore-points.ts'
import type { PartCollection } from '../shards/hosting/part-collection.ts'
import { transferTimeout } from '../starting/joining/state-protocol.ts'
import type { SwarmMember, SwarmMemberInit } from '../swarm-member.ts'
import { finishLeftOut } from '../training/comparison/finish-left-out.ts'
import { buildReport, mergeReports, reportEvent } from '../training/report/build-report.ts'
import type { Scorecard, ScorecardComponents } from '../training/report/scorecard.ts'
import { assemble } from './assemble.ts'
import { conclude } from './conclude.ts'
import type { Ending } from './ending.ts'
import { ENDS_ALONE } from './ending.ts'
import { type FinishSettings, lingerMs } from './finish.ts'
import type { Keepers } from './keeping/keepers.ts'

/** Milliseconds that the others get to say which model they kept, however short the linger. */
const LEAST_RESULTS_MS = 5000

interface EndInit extends FinishSettings, Pick<SwarmMemberInit, 'name'> {
  scorecard: Scorecard
  keepers: Keepers
  collection: PartCollection
  restorePoints: RestorePoints
}

/** After a site's last step: arrives at the final model, measures it, and shares the result. Rejects with the signal's reason. */
export async function endRun(
  components: ScorecardComponents,
  member: SwarmMember,
  init: EndInit,
  signal: AbortSignal,
): Promise<void> {
  const { telemetry, transport, reportStore } = components
  const { progress, scorecard, keepers } = init
  const isTogether = member.averages && !keepers.hasFinal
  const finish = (): Promise<Ending> =>
    member.isLeftOut ? finishLeftOut(components, member, init, signal) : progress.common.finish(init, signal)
  const ending = isTogether ? await finish() : ENDS_ALONE
  await member.averaging.stop()
  init.recovery.close()
  const wantsKept = !ending.isMean && !ending.refusedMean
  const kept = wantsKept ? await keepers.adoptFinal(init.recovery, signal) : undefined
  // A mixture's peers stay until the others have fetched their experts.
  const waitMs = Math.max(
    LEAST_RESULTS_MS,
    lingerMs(init),
    member.mixture ? transferTimeout(components.trainer.layout.length) : 0,
  )
  const shards = await assemble({ ...components, member, progress }, { ...init, waitMs }, signal)
  if (shards) init.collection.expect(shards)
  // The other parts of a model may have taken their final mean only now.
  if (!ending.isMean || member.mixture || member.part) await init.evaluate()
  progress.onFinished()
  await scorecard.measureAfter(signal)
  const { scores } = scorecard
  const version = progress.pace.sites !== 'replaceable' && !kept ? progress.history.version : undefined
  if (version) scores.steps = stepsOf(version, transport.id)
  // A later stage works on the others' batches, which they count.
  if (!member.hasText) scores.steps = null
  const best = await init.restorePoints.finalScore()
  if (best) scores.best = best
  const result = await conclude(components, member, { ...init, ending, scores, kept, shards, waitMs }, signal)
  const own = { id: transport.id, name: progress.roster.named(transport.id).name, ...scores }
  const report = buildReport(progress, result, own, kept ?? reportStore?.report)
  // Holders of the model have said how many of their steps it has.
  const isHolder = (id: string): boolean => progress.roster.get(id)?.report?.result?.model === result.model
  const sites = report.sites.map(site =>
    version && !isHolder(site.id) && reportStore?.report?.model !== result.model
      ? { ...site, steps: stepsOf(version, site.id) }
      : site,
  )
  scorecard.report = mergeReports(undefined, { ...report, sites }, transport.id)
  await init.restorePoints.onFinal({ ...report, sites })
  telemetry.record(reportEvent(scorecard.report))
  if (!member.isLeftOut) await keepers.handOver(scorecard.report, { waitMs, save: init.save }, signal)
}

import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import { trainsTogether } from '../../run/specification/sites.ts'
import { finalWeight, lastAveragingRoundWeight } from '../sites/contribution.ts'
import { type OthersComponents, OthersProgress } from './others-progress.ts'
import { OwnProgress } from './own-progress.ts'
import { OwnReport } from './own-report.ts'
import { progressToSave } from './progress-to-save.ts'
import { RunOutcome } from './run-outcome.ts'
import { openTrackers, type ProgressInit, type Trackers, type TrackersComponents } from './trackers.ts'

/**
 * A site's place in its run, as a table of collaborators: its own `plan`, the `roster` of the others, the `history` of
 * whose steps are in the model, and so on. Only the site's life holds the whole table. All other code picks the entries
 * that it uses, as in `Pick<RunProgress, 'plan' | 'roster'>`.
 */
export interface RunProgress extends Trackers {
  readonly ownReport: OwnReport
  readonly ownProgress: OwnProgress
  readonly othersProgress: OthersProgress
  readonly outcome: RunOutcome
  /** Returns this site's weight in the final mean; undefined in a run without weights. */
  finalWeight(): number | undefined
  saveProgress(): SavedProgress | undefined
}

interface ProgressComponents extends TrackersComponents, Pick<OthersComponents, 'onDepartures'> {}

export function openProgress(components: ProgressComponents, init: ProgressInit): RunProgress {
  const { specification, resumed } = init
  const training = new AbortController()
  const trackers = openTrackers(
    {
      ...components,
      training: training.signal,
      own: () => ownReport.build(),
      publish: () => ownReport.publish(),
      onReport: (...report) => othersProgress.onReport(...report),
      onWait: (...wait) => ownProgress.onWait(...wait),
    },
    init,
  )
  const { member, common, plan, roster } = trackers
  const ownReport: OwnReport = new OwnReport(trackers)
  const ownProgress: OwnProgress = new OwnProgress(
    { ...components, ...trackers, ownReport, training },
    Boolean(resumed),
  )
  const othersProgress: OthersProgress = new OthersProgress({ ...components, ...trackers, ownReport, ownProgress })
  const outcome = new RunOutcome(components.telemetry, resumed?.progress?.result)
  member.life.watch(phase => phase === 'finished' && ownProgress.onFinished())
  return {
    ...trackers,
    ownReport,
    ownProgress,
    othersProgress,
    outcome,
    finalWeight() {
      if (!trainsTogether(specification)) return undefined
      return common.hasAveragingRounds ? lastAveragingRoundWeight(specification, trackers) : finalWeight(plan, roster)
    },
    saveProgress: () => progressToSave({ ...trackers, result: outcome.result }, member, init.alone),
  }
}

import type { RunResult, Telemetry } from '../../core/events/telemetry.ts'
import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import { hasSites, trainsTogether } from '../../run/specification/sites.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import { finalWeight, lastAveragingRoundWeight } from '../sites/contribution.ts'
import type { Roster } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'
import type { PeerModelTracker } from '../sites/versions/peer-model-tracker.ts'
import type { EarlyEnd } from './early-end.ts'
import { type OthersComponents, OthersProgress } from './others-progress.ts'
import { OwnProgress } from './own-progress.ts'
import { OwnReport } from './own-report.ts'
import { openTrackers, type ProgressInit, type Trackers, type TrackersComponents } from './trackers.ts'

/** Holds how the run ended, in this session or before the checkpoint. */
class RunOutcome {
  readonly #telemetry: Telemetry
  #result: RunResult | undefined

  constructor(telemetry: Telemetry, saved: RunResult | undefined) {
    this.#telemetry = telemetry
    this.#result = saved
  }

  get result(): RunResult | undefined {
    return this.#result
  }

  record(result: RunResult): void {
    this.#result = result
    this.#telemetry.record({ type: 'result', ...result })
  }
}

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

interface SiteProgress {
  plan: SitePlan
  roster: Roster
  history: ModelVersionTracker
  models: PeerModelTracker
  earlyEnd: EarlyEnd
  result: RunResult | undefined
}

/** Returns what a checkpoint stores about a site's place in its run; undefined where its step says it all. */
function progressToSave(
  progress: SiteProgress,
  member: Pick<SwarmMember, 'hosting' | 'isLeftOut'>,
  isAlone: boolean | undefined,
): SavedProgress | undefined {
  const { history, models, result } = progress
  const parts = member.hosting.versions?.save()
  const plan = planToSave(progress, member.isLeftOut)
  const saved = parts ? { sites: [], result, ...plan, parts } : plan
  return (models.areCompared && (saved || !isAlone)) || history.rollbacks > 0
    ? { sites: [], ...saved, modelVersion: history.version, ...(history.unshared && { unshared: history.unshared }) }
    : saved
}

function planToSave({ plan, roster, earlyEnd, result }: SiteProgress, isLeftOut: boolean): SavedProgress | undefined {
  const { done, steps, ownSteps, pace } = plan
  const { stoppedAt, isOrdered } = earlyEnd
  const sites = hasSites(pace) ? roster.save() : []
  if (isLeftOut && !result && !plan.cut.aborted) return { done, steps, ownSteps, sites, isLeftOut }
  if (plan.cut.aborted) return { done: 1, isCut: true, stoppedAt, isOrdered, steps, ownSteps, sites, result }
  if (pace.mode !== 'free') return { done, steps, ownSteps, sites, result }
  return sites.length > 0 || result?.finalMean ? { sites, result } : undefined
}

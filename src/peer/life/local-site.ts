import type { Evaluation } from '../../compute/trainer/trainer.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import { valueIn } from '../../run/records/criterion.ts'
import { familyOf } from '../common-model/family.ts'
import { VersionWatch } from '../connection/version-watch.ts'
import { Keepers } from '../ending/keeping/keepers.ts'
import { Steering } from '../ending/steering.ts'
import type { FamilyModel } from '../member/common-model.ts'
import { lingerMs } from '../member/ending.ts'
import type { AveragingSite } from '../member/hosted-averaging.ts'
import type { Hosting } from '../member/hosting.ts'
import { LifeCycle } from '../member/life-cycle.ts'
import { combineServices, type SiteService } from '../member/services.ts'
import { SwarmMember } from '../member/swarm-member.ts'
import { RunLength } from '../progress/run-length.ts'
import { openProgress, type RunProgress } from '../progress/run-progress.ts'
import { stragglerPolicy } from '../progress/straggler-policy.ts'
import { Recovery } from '../recovery/recovery.ts'
import { Incidents } from '../recovery/rollback/incidents.ts'
import { RestorePoints } from '../recovery/rollback/restore-points.ts'
import { openHosting } from '../shards/open-hosting.ts'
import { contributionOf } from '../sites/contribution.ts'
import { CheckpointWriter } from '../training/recording/checkpoint-writer.ts'
import { MeasuringBudget } from '../training/report/measuring-budget.ts'
import { Scorecard } from '../training/report/scorecard.ts'
import { Validation } from '../training/report/validation.ts'
import { Checkpointing } from './checkpointing.ts'
import type { PeerComponents, PeerInit } from './peer-options.ts'
import { StepRecorder } from './step-recorder.ts'

/** Builds the objects that one training site consists of, and connects them. `Peer.run` decides when each of them acts. */
export class LocalSite {
  readonly components: PeerComponents
  readonly init: PeerInit
  readonly life: LifeCycle
  readonly versions: VersionWatch
  readonly member: SwarmMember
  readonly common: FamilyModel
  readonly progress: RunProgress
  readonly runLength: RunLength
  readonly scorecard: Scorecard
  readonly validation: Validation
  readonly keepers: Keepers
  readonly checkpointing: Checkpointing
  readonly hosting: Hosting
  readonly recovery: Recovery
  readonly restorePoints: RestorePoints
  readonly recorder: StepRecorder
  readonly services: Required<SiteService>

  constructor(components: PeerComponents, init: PeerInit) {
    const { specification } = init
    this.components = components
    this.init = init
    this.life = new LifeCycle(components.telemetry)
    this.versions = new VersionWatch({ ...components, members: () => member.established() }, init)
    const watched = { ...components, transport: this.versions.transport }
    const family = familyOf(init)
    const member: SwarmMember = new SwarmMember(
      {
        ...watched,
        ...family,
        life: this.life,
        site: this.#averagingSite(),
        hosting: () => this.hosting,
        onStatus: (peer, status) => this.#onStatus(peer, status),
      },
      init,
    )
    this.member = member
    this.common = family.openModel({
      ...watched,
      member,
      site: () => ({ progress: this.progress, recovery: this.recovery }),
    })
    this.progress = openProgress(
      {
        ...components,
        member,
        common: this.common,
        onLagging: cause => this.recovery.onLagging(cause),
        onDepartures: (...told) => void steering.onDepartures(...told),
        endingMs: () => this.scorecard.endingMs(),
      },
      init,
    )
    const { common, progress } = this
    this.runLength = new RunLength({ ...components, plan: progress.plan }, member, specification)
    const budget = new MeasuringBudget({ ...components, plan: progress.plan }, specification)
    this.scorecard = new Scorecard({ ...components, ...progress, budget }, member, init)
    this.keepers = new Keepers({ ...components, ...progress }, member, specification)

    const { scorecard, runLength } = this
    const site = { ...watched, ...progress, common, scorecard, runLength, budget }
    this.validation = new Validation(
      {
        ...site,
        first: () => scorecard.first,
        onResult: evaluation => this.#onValidation(evaluation),
        onDue: signal => this.restorePoints.onValidationDue(signal),
      },
      specification,
    )
    const writer = new CheckpointWriter({ ...site, restoring: () => this.restorePoints.restoring })
    const restorePoints = (): RestorePoints => this.restorePoints
    this.checkpointing = new Checkpointing({ ...site, writer, restorePoints }, specification.checkpoint.every)
    const { setAside, background: checkpoint } = this.checkpointing
    this.hosting = openHosting({ ...watched, ...progress, setAside, onHeardAll: () => this.#followSwarm() }, init)
    this.recovery = new Recovery({ ...site, checkpoint, setAside, onRollback: () => this.services.onRollback() }, init)
    const incidents = new Incidents({
      ...site,
      concerns: progress.comparison.concerns,
      scores: scorecard.scores,
      deliversBest: () => this.restorePoints.canDeliver,
    })
    // Only the first checkpoint of a continuing run has no progress of its own.
    const firstStep = specification.parent && init.resumed && !init.resumed.progress ? init.resumed.step : 0
    this.restorePoints = new RestorePoints(
      { ...site, recovery: this.recovery, incidents, candidates: common, firstStep },
      specification,
    )
    progress.agreement.watchValidations(async (evaluation, waits) => {
      if ((await this.validation.onLoopsOwn(evaluation)) && waits) await this.restorePoints.onLoopsOwn(evaluation)
    })
    const steering: Steering = new Steering({ ...site, writer }, specification)
    this.recorder = new StepRecorder(site)
    this.services = combineServices([
      this.recorder,
      budget,
      scorecard,
      this.validation,
      this.checkpointing,
      incidents,
      steering,
      this.restorePoints,
    ])
  }

  /**
   * Gives averaging its view of the site. Averaging is built first, so it reaches the later objects only through these
   * functions.
   */
  #averagingSite(): AveragingSite {
    const { specification, moments = 'both' } = this.init
    // Shards that a site does not host get its own gradients, so its model equals no other.
    const isWhole = (): boolean => this.member.shards.length === this.components.trainer.layout.shards.length
    return {
      contribution: contributionOf(specification, moments, () => this.progress),
      stragglers: stragglerPolicy(specification, lingerMs(this.init), () => this.progress),
      nameOf: peer => this.progress.roster.named(peer).name,
      isApart: peer => this.progress.models.isApart(peer) || this.hosting.isApart(peer),
      admits: async peer => (await this.common.admits(peer)) && !this.hosting.isApart(peer),
      isHeld: () => this.progress.comparison.isHeld(),
      isAlike: () => this.progress.comparison.isAlike,
      checksum: () => (isWhole() ? this.common.claim().checksum : undefined),
      onOtherModel: peer => this.progress.models.forget(peer),
      onReceived: (...received) => this.progress.models.onReceived(...received),
      onExchanged: exchange => this.progress.mixing.onExchanged(exchange),
      onTransfer: transfer => this.progress.waits.paths.add(transfer),
      onWait: (...wait) => this.progress.waits.add(...wait),
    }
  }

  #onStatus(peer: PeerId, status: Status): void {
    this.components.onStatus?.(peer, status)
    this.progress.othersProgress.onStatus(peer, status)
    this.hosting.onStatus(peer, status)
    this.services.onStatus(peer, status)
    if (status.state === 'serving' && this.init.finalMean !== false) this.keepers.onKeeper(peer)
    this.#followSwarm()
  }

  #followSwarm(): void {
    if (this.life.hasEntered('training') || this.life.hasEntered('paused')) this.runLength.followSwarm()
  }

  #onValidation(evaluation: Evaluation | undefined): void {
    this.services.onValidation(evaluation)
    const { disclosure, ownProgress } = this.progress
    const loss = valueIn(evaluation, this.scorecard.scores.criterion ?? undefined)
    if (loss !== undefined && disclosure.allows('validation'))
      ownProgress.onValidation({ step: evaluation!.step, loss })
  }
}

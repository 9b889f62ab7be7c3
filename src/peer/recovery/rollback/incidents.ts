import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import type { Incident, SiteScores } from '../../../core/events/run-report.ts'
import { type ConcernsEvent, warn } from '../../../core/events/telemetry.ts'
import { remember } from '../../../core/math/remember.ts'
import type { Status } from '../../../network/membership/status.ts'
import type { PeerId } from '../../../network/transport.ts'
import { isLoss } from '../../../run/records/criterion.ts'
import { MOST_SITES } from '../../../run/records/report-schema.ts'
import type { FinishedStep, ServiceStart, SiteService } from '../../member/services.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Concerns } from '../../sites/comparison/concerns.ts'
import { jointLoss, type SiteScore } from './best-model.ts'
import { confirmsSpike, LossSpike } from './loss-spike.ts'
import { Overfitting } from './overfitting.ts'

/** The largest number of incidents of one kind, and of peers, that are remembered. */
const MOST = { ofKind: 12, peers: MOST_SITES }

/**
 * The least milliseconds between two checks of the other sites' concerns, which they could change at any rate, and
 * between two recorded partitions.
 */
const MS = { look: 2000, partitions: 15_000 }

type Standing = ConcernsEvent['concerns'][number]

/** Adds advice on `murmur rollback` to a loss spike. Only a run under way can go back, so its result omits this. */
const withAdvice = ({ reason, message }: Standing): Standing => ({
  reason,
  message: reason === 'loss-spike' ? `${message}. Then \`murmur rollback\` returns all sites to a kept model` : message,
})

interface IncidentsComponents
  extends Pick<SwarmMemberComponents, 'clock' | 'telemetry' | 'trainer' | 'transport'>,
    Pick<RunProgress, 'accounts'> {
  member: Pick<SwarmMember, 'hasText' | 'isLeftOut' | 'membership' | 'progress'>
  concerns: Concerns
  scores: SiteScores
  /** Whether the run can end with its best model, so that overfitting does no harm. */
  deliversBest(): boolean
}

/**
 * Notices what disturbs a run (restarts, partitions, loss spikes, overfitting and rollbacks), and
 * records it for the alerts, the charts and the report.
 */
export class Incidents implements SiteService {
  readonly #c: IncidentsComponents
  #spike = new LossSpike()
  /** The last step without a spike. */
  #calmAt = 0
  #isSpikeTold = false
  /** Watches this site's own validation losses for overfitting. */
  #own = new Overfitting()
  /** Watches the joint loss of the candidates for the best model, for as long as the same sites score them. */
  #joint: { peers: string; overfitting: Overfitting } | undefined
  #hasWarnedOfOverfitting = false
  #hasStepped = false
  /** When each peer was last heard, and this site's step then. */
  readonly #heard = new Map<PeerId, Pick<Status, 'startedAt'> & { at: number; step: number; isLost?: true }>()
  #concerns: ConcernsEvent['concerns'] = []
  #lookedAt = -Infinity
  #healedAt = -Infinity

  constructor(components: IncidentsComponents) {
    this.#c = components
    components.member.membership.watch(({ change, peer }) => {
      const heard = this.#heard.get(peer)
      if (heard && change === 'lost') heard.isLost = true
    })
  }

  start({ hasRestarted, hasRolledBack }: ServiceStart): void {
    if (hasRestarted) this.note('restart')
    if (hasRolledBack) this.onRollback()
  }

  get hasSpike(): boolean {
    return this.#spike.holds
  }

  /**
   * Records an incident.
   * @param agoMs how long ago it began, if it is noticed only afterwards
   */
  note(kind: Incident['kind'], step: number = this.#c.member.progress.step, agoMs?: number): void {
    const { scores, telemetry } = this.#c
    const { incidents = [] } = scores
    const oldest = incidents.filter(each => each.kind === kind).at(-MOST.ofKind)
    scores.incidents = [...incidents.filter(each => each !== oldest), { kind, step }]
    telemetry.record({ type: 'incident', kind, step, agoMs })
  }

  /** Records a partition when a lost peer returns without having restarted: it was cut off, or asleep. */
  onStatus(peer: PeerId, { startedAt }: Status): void {
    const { clock, member } = this.#c
    const [before, at] = [this.#heard.get(peer), clock.now()]
    remember(this.#heard, peer, { startedAt, at, step: member.progress.step }, MOST.peers)
    // When another site comes or returns, its data raises the loss on this site's own classes. That is no spike.
    if ((!before || before.isLost || before.startedAt !== startedAt) && !this.hasSpike) this.#spike.forgetUsual()
    if (!before?.isLost || before.startedAt !== startedAt || at - this.#healedAt < MS.partitions) return
    this.#healedAt = at
    this.note('partition', before.step, at - before.at)
  }

  onStep({ loss }: FinishedStep): void {
    const { concerns, clock, scores, member, trainer, accounts } = this.#c
    if (!member.hasText) return
    const held = this.#isSpikeTold
    if (!member.isLeftOut) this.#spike.add(loss, scores.before?.loss ?? undefined)
    this.#hasStepped = true
    this.#own.onStep(loss)
    this.#joint?.overfitting.onStep(loss)
    if (!this.hasSpike) this.#calmAt = member.progress.step
    // What a user's loop minimizes may rise by design, as in a GAN or a curriculum.
    const isOwnLoop = trainer.finished !== undefined
    const isConfirmed = isOwnLoop ? confirmsSpike(scores.curve, this.#calmAt) : this.#spike.hasLasted
    const holds = this.hasSpike && (held || this.#spike.isFromStart || isConfirmed)
    this.#isSpikeTold = holds
    if (holds && !held) this.note('spike', this.#calmAt + 1)
    concerns.set('spike', holds)
    if (holds !== held) accounts.onSpike(holds)
    if (holds !== held || clock.now() - this.#lookedAt >= MS.look) this.#look()
  }

  onValidation(evaluation: Evaluation | undefined): void {
    if (!evaluation) return
    this.#c.accounts.onScores(this.#c.scores)
    // A loss may well rise while a declared metric improves.
    if (evaluation.lacksLoss || !isLoss(this.#c.scores.criterion ?? undefined)) return
    this.#own.onValidation(evaluation.loss, this.#c.scores.before?.loss ?? undefined)
    // A finished run that is started again makes no step, and retains its earlier finding.
    if (this.#hasStepped) this.#judgeOverfitting()
  }

  /** Called when the sites have scored a candidate for the best model. */
  onScored(scores: readonly SiteScore[]): void {
    // If only this site scored it, its regular validations are the better evidence, since there are more of them.
    if (scores.every(({ peer }) => peer === this.#c.transport.id)) {
      this.#joint = undefined
      return
    }
    const peers = scores
      .map(({ peer }) => peer)
      .sort()
      .join()
    if (this.#joint?.peers !== peers) this.#joint = { peers, overfitting: new Overfitting() }
    this.#joint.overfitting.onValidation(
      jointLoss(scores),
      jointLoss(scores, ({ before, loss }) => before ?? loss),
    )
    this.#judgeOverfitting()
  }

  /**
   * Updates the finding that the model overfits. The site's own validation decides only where there is no joint loss,
   * since the common model may gain at one site's cost.
   */
  #judgeOverfitting(): void {
    const { concerns, scores, member } = this.#c
    const holds = (this.#joint?.overfitting ?? this.#own).holds && !member.isLeftOut
    if (holds === Boolean(scores.overfits)) return
    if (holds) scores.overfits = true
    else delete scores.overfits
    concerns.set('overfitting', holds)
    this.#look()
  }

  /** Records a rollback, and resets the detectors, because the earlier model has another usual loss. */
  onRollback(): void {
    this.#spike = new LossSpike()
    this.#own = new Overfitting()
    this.#joint = undefined
    this.#judgeOverfitting()
    this.note('rollback')
  }

  /** Records the sites' concerns if they have changed, and warns of a new loss spike and once of harmful overfitting. */
  #look(): void {
    const { concerns, clock, telemetry } = this.#c
    const [before, now] = [this.#concerns, concerns.standing.map(withAdvice)]
    this.#lookedAt = clock.now()
    if (JSON.stringify(before) === JSON.stringify(now)) return
    this.#concerns = now
    telemetry.record({ type: 'concerns', concerns: now })
    const [earlier, spike] = [before, now].map(list => list.find(({ reason }) => reason === 'loss-spike'))
    if (spike && !earlier) warn(telemetry, 'loss-spike', spike.message)
    const overfitting = now.find(({ reason }) => reason === 'overfitting')
    if (!overfitting || this.#hasWarnedOfOverfitting || this.#c.deliversBest()) return
    this.#hasWarnedOfOverfitting = true
    warn(telemetry, 'overfitting', overfitting.message)
  }
}

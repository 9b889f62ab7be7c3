import type { Evaluation, PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { Criterion } from '../../core/events/run-report.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { betterText, isSameCriterion } from '../../run/records/criterion.ts'
import type { Disclosure } from '../disclosure/disclosure.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import { type LoopNews, type LoopNotes, OPENING_STEPS } from '../member/vitals.ts'
import type { Roster, Site } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'

/** The members that a trainer has only if it is a user's own loop. */
interface Loop {
  readonly notes: LoopNotes
  onNotes: (() => void) | undefined
  onValidated: ((evaluation: Evaluation, waits: boolean) => Promise<void>) | undefined
  tell(news: LoopNews): void
}

interface AgreementComponents {
  trainer: PeerTrainer & Partial<Loop>
  member: Pick<SwarmMember, 'life' | 'progress'>
  plan: SitePlan
  roster: Roster
  history: Pick<ModelVersionTracker, 'done'>
  disclosure: Pick<Disclosure, 'isPrivate' | 'allows'>
  telemetry: Telemetry
  publish(): void
}

/**
 * Keeps a user's own loop in agreement with the other sites about what run.yaml cannot say, because each script decides
 * it: the number of steps, the classes of the data, and what chooses the best model.
 */
export class LoopAgreement {
  readonly #c: AgreementComponents
  readonly #introducer: string | undefined
  #told = ''
  #hasWarned = false

  constructor(components: AgreementComponents, introducer: string | undefined) {
    this.#c = components
    this.#introducer = introducer
    const { trainer, publish } = components
    if (!trainer.notes) return
    const { onNotes } = trainer
    trainer.onNotes = () => {
      onNotes?.()
      this.update()
      publish()
    }
    // A resumed loop must know of its lengthened plan before it decides whether it is done.
    this.update()
  }

  /** The classes that this site shows to the others. They come from its data, so a private site shows none. */
  get classes(): string[] | undefined {
    return this.#c.disclosure.isPrivate ? undefined : this.#c.trainer.notes?.classes
  }

  get validatesItself(): boolean {
    return this.#c.trainer.notes?.validatesItself === true
  }

  /** The criterion that this site shows to the others. A trainer's is known after its first validation. */
  get criterion(): Criterion | null | undefined {
    return this.#c.disclosure.allows('validation') ? this.#c.trainer.notes?.criterion : undefined
  }

  /** A site that judges models by something else than this one, so that the two cannot choose a best model. */
  get otherJudge(): Site | undefined {
    const { trainer, disclosure, roster } = this.#c
    const { criterion } = this
    const judges = this.validatesItself ? criterion !== undefined : trainer.evaluate && disclosure.allows('validation')
    const differs = ({ gone, report }: Site): boolean =>
      !gone &&
      (report?.criterion !== undefined || report?.validation !== undefined) &&
      !isSameCriterion(report.criterion, criterion)
    return judges ? roster.watched().find(differs) : undefined
  }

  /** @param take gets each validation that the loop makes unasked: see `ExternalHost.onValidated` */
  watchValidations(take: Loop['onValidated']): void {
    if (this.#c.trainer.notes) this.#c.trainer.onValidated = take
  }

  #compareCriteria(): void {
    const site = this.#hasWarned ? undefined : this.otherJudge
    if (!site) return
    this.#hasWarned = true
    const [own, theirs] = [this.criterion, site.report!.criterion].map(each =>
      each === null ? 'no declared criterion' : `a ${betterText(each)}`,
    )
    const message = `This site judges models by ${own}, and ${this.#c.roster.named(site.peer).name} by ${theirs}, so the run delivers its final model. To get the best one, declare the same criterion at every site`
    warn(this.#c.telemetry, 'criterion-differs', message)
  }

  /** Called when the loop or another site has said something new. */
  update(): void {
    this.#compareCriteria()
    const { trainer, member, plan, roster, history, publish } = this.#c
    if (!trainer.notes || member.life.hasFinished) return
    const { lengthens, lengthenedTo = 0 } = trainer.notes
    const sites = roster.withData.filter(({ gone }) => !gone)
    const { steps, done } = plan
    // Once a site has finished, a longer run would leave it behind.
    if (!sites.some(site => site.hasFinished && roster.isPresent(site)))
      plan.follow(Math.max(lengthenedTo, ...sites.map(({ report }) => report?.plan.steps ?? 0)), lengthens)
    if (plan.steps !== steps) {
      if (done > 0) history.done = Math.min(1, (history.done * plan.done) / done)
      publish()
    }
    this.#tell()
  }

  #tell(): void {
    const { trainer, plan } = this.#c
    const news = { steps: plan.steps, neededSteps: plan.neededSteps, classes: this.#expectedClasses() }
    const text = JSON.stringify(news)
    if (text !== this.#told) trainer.tell?.(news)
    this.#told = text
  }

  /**
   * A joiner must have the classes of the site that invited it. If that declares none, any other site's count, but only
   * in the first steps, since a member's word must not end a site that is at work.
   */
  #expectedClasses(): LoopNews['classes'] {
    const { roster, member } = this.#c
    if (this.#introducer === undefined) return undefined
    const others = member.progress.step < OPENING_STEPS ? roster.withData : []
    const site = [roster.get(this.#introducer), ...others].find(each => each?.report?.classes && !each.gone)
    return site && { site: roster.named(site.peer).name, names: site.report!.classes! }
  }
}

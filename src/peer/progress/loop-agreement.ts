import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { Disclosure } from '../disclosure/disclosure.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import { type LoopNews, type LoopNotes, OPENING_STEPS } from '../member/vitals.ts'
import type { Roster } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'

/** The members that a trainer has only if it is a user's own loop. */
interface Loop {
  readonly notes: LoopNotes
  onNotes: (() => void) | undefined
  tell(news: LoopNews): void
}

interface AgreementComponents {
  trainer: PeerTrainer & Partial<Loop>
  member: Pick<SwarmMember, 'life' | 'progress'>
  plan: SitePlan
  roster: Roster
  history: Pick<ModelVersionTracker, 'done'>
  disclosure: Pick<Disclosure, 'isPrivate'>
  publish(): void
}

/**
 * Keeps a user's own loop in agreement with the other sites about what run.yaml cannot say, because each script decides
 * it: the number of steps, and the classes of the data.
 */
export class LoopAgreement {
  readonly #c: AgreementComponents
  readonly #introducer: string | undefined
  #told = ''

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

  /** Called when the loop or another site has said something new. */
  update(): void {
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

import type { Delivery } from '../../core/events/delivery.ts'
import { withStepsOf } from '../../core/model/model-version.ts'
import type { LongVector } from '../../core/vectors/long-vector.ts'
import type { Averager } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'
import type { CheckpointStore } from '../../run/checkpoint/checkpoint-store.ts'
import { currentModel, type ModelState } from '../../run/checkpoint/model-state.ts'
import { type FinishSettings, finishTogether } from '../ending/finish.ts'
import type { Claim } from '../member/claim.ts'
import type {
  Adopted,
  CandidateSource,
  FamilyModel,
  Fetched,
  FrozenModel,
  Origin,
  Supplement,
} from '../member/common-model.ts'
import type { Ending, EndingActions, FinishInit } from '../member/ending.ts'
import { rulesOf } from '../member/rules.ts'
import type { SiteReport } from '../member/site-report.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../member/swarm-member.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import { adopt } from '../recovery/adopt.ts'
import type { Recovery } from '../recovery/recovery.ts'

/** What the families use of a site's progress, besides what they pass on to the final mean. */
type FamilyProgress = Pick<FinishSettings, keyof FinishSettings & keyof RunProgress> &
  Pick<RunProgress, 'pace' | 'sums' | 'waits' | 'waiting' | 'deliveries' | 'earlyEnd' | 'ownProgress'>

export interface FamilyComponents extends SwarmMemberComponents {
  checkpoints: CheckpointStore
  member: SwarmMember
  /** Returns objects that use the common model too, and so exist only after its constructor. */
  site(): { progress: FamilyProgress; recovery: Recovery }
}

export interface FamilyInit extends SwarmMemberInit, FinishInit {
  /** Seconds to wait for a group that is large enough for masks. */
  waitTimeout?: number | undefined
}

/**
 * The common model where sites average their parameters, by gossip or in averaging rounds: each site's own, which
 * averaging holds close to the others'. They become equal in the final mean. The other families extend this class where
 * they differ.
 */
export class AveragedModel implements FamilyModel {
  readonly hasAveragingRounds: boolean
  readonly isReplicated: boolean = false
  readonly isMasked: boolean = false
  readonly sharesSteps: boolean = false
  protected readonly c: FamilyComponents
  protected readonly init: FamilyInit

  constructor(components: FamilyComponents, init: FamilyInit) {
    this.c = components
    this.init = init
    this.hasAveragingRounds = this.averager.barriers !== undefined
  }

  /** The current averager. A pause or a new model replaces it, so do not hold on to it. */
  protected get averager(): Averager {
    return this.c.member.averaging.averager
  }

  protected get progress(): FamilyProgress {
    return this.c.site().progress
  }

  protected adopt(model: Adopted): Promise<void> {
    return adopt({ ...this.c, ...this.progress }, model)
  }

  get delivery(): Delivery | undefined {
    return undefined
  }

  async open(): Promise<void> {
    const { pace, history } = this.progress
    if (rulesOf(this.init.specification).mixesShards && pace.sites === 'needed') history.unshared ??= 0
  }

  /** Resumes an outer optimizer. After catching up, the other sites have a newer state of it, and hand that over. */
  async onJoined(): Promise<void> {
    const { outer } = this.averager
    const { step } = this.c.member.progress
    const saved = outer && this.init.resumed && (await this.c.checkpoints.outer?.read())
    if (!saved) return
    if (step === this.init.resumed?.step) outer.resume(saved, saved.step === step)
    else outer.resumeOwn?.(saved)
  }

  async lend(_: LongVector, copyShown: () => Promise<number>): ReturnType<FamilyModel['lend']> {
    return { step: await copyShown() }
  }

  requireFittingPlan(): void {}

  async freeze(own?: ModelState): Promise<FrozenModel> {
    return own ?? (await currentModel(this.c.trainer))
  }

  async saveWith(write: () => Promise<number>): Promise<void> {
    const { outer } = this.averager
    const store = this.c.checkpoints.outer
    if (!outer || !store) await write()
    else await outer.hold(async state => await store.write(state, await write()))
  }

  candidateSource(otherSites: number): CandidateSource {
    return { isOwn: true, copies: otherSites }
  }

  async prepareCandidate(_: AbortSignal): Promise<number | undefined> {
    return 0
  }

  async copyCandidate(..._: Parameters<FamilyModel['copyCandidate']>): Promise<Origin | undefined> {
    return undefined
  }

  claim(): Partial<Claim> {
    const { mode, sites } = this.progress.pace
    const mayBeFar = mode === 'free' && sites === 'distinct' && !this.hasAveragingRounds && !this.isReplicated
    return mayBeFar && this.init.resumed?.progress?.modelVersion ? { hasRestarted: true } : {}
  }

  async admits(peer: PeerId): Promise<boolean> {
    const { models, history } = this.progress
    await models.meet(peer)
    // A site that is replacing its model makes no claim, but may be finishing an exchange of the abandoned one.
    const isUnknown = models.areCompared && history.rollbacks > 0 && !models.hasAsked(peer)
    return !isUnknown && !models.isApart(peer)
  }

  get fork(): FamilyModel['fork'] {
    return undefined
  }

  async onAdopted(_: Adopted & { step: number }): Promise<void> {}

  async restore(): Promise<boolean> {
    return false
  }

  async fetchSupplement(_: Fetched, __: AbortSignal): Promise<Supplement> {
    return {}
  }

  async adoptFetched({ parameters, step, sender, latest }: Fetched, _: AbortSignal): Promise<void> {
    const now = (await latest())?.version
    // Steps that were made during the download count once averaging has brought them.
    const version = now && sender ? withStepsOf(sender.version, now) : now
    await this.adopt({ parameters, step, version, origin: sender ?? {} })
  }

  async beginSteps(_: AbortSignal): Promise<void> {}

  permit(signal: AbortSignal): Promise<number> {
    return this.progress.ownProgress.permit(signal)
  }

  train(...steps: Parameters<FamilyModel['train']>): Promise<void> {
    return this.c.trainer.run(...steps)
  }

  get stepping(): SiteReport['progress'] {
    return undefined
  }

  isAwaitedBy(_: SiteReport | undefined): boolean {
    return false
  }

  nextRound(step: number): number {
    // The host of a later stage or slice follows the sites' steps instead: see `followRounds`.
    if (!this.c.member.hasText) return Infinity
    return this.averager.barriers?.after(step) ?? Infinity
  }

  async synchronize(step: number, signal: AbortSignal): Promise<void> {
    await this.averager.barriers?.synchronize(step, signal)
  }

  async endSteps(signal: AbortSignal): Promise<void> {
    this.c.member.life.enter('finished')
    await this.c.member.averaging.drain(signal)
  }

  finish(actions: EndingActions, signal: AbortSignal): Promise<Ending> {
    return finishTogether(this.c, this.c.member, { ...this.settings, ...actions }, signal)
  }

  protected get settings(): Omit<FinishSettings, keyof EndingActions> {
    return { ...this.init, ...this.progress, recovery: this.c.site().recovery }
  }
}

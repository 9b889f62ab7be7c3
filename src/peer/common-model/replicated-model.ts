import { sha256Of } from '../../core/bytes/sha256.ts'
import { type Delivery, LONGEST_FLUSH_MS } from '../../core/events/delivery.ts'
import type { LogCounts } from '../../core/events/log-counts.ts'
import {
  filling,
  hashLong,
  type LongSource,
  type LongVector,
  release,
  withHashes,
} from '../../core/vectors/long-vector.ts'
import { scratchOf } from '../../core/vectors/parameters.ts'
import type { LinkPacing, SharedModel } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'
import { bareState, type ModelState, restoreModel } from '../../run/checkpoint/model-state.ts'
import { finishTogether } from '../ending/finish.ts'
import { linger } from '../ending/linger.ts'
import { hasRunAhead } from '../member/claim.ts'
import type { Adopted, CandidateSource, CommonModel, Fetched, FrozenModel, Origin } from '../member/common-model.ts'
import { ENDS_ALONE, type Ending, type EndingActions, lingerMs } from '../member/ending.ts'
import { AveragedModel } from './averaged-model.ts'

/** The most steps that are permitted at once, so that a site can take another model soon after a fork. */
const FORK_STEPS = 50
/** Milliseconds that finished sites give each other, however short the linger. */
const LEAST_AGREEMENT_MS = 30_000
/** A finished site writes a checkpoint only after waiting this long, since the others hold its work. */
const UNSAVED_MS = 10_000

/**
 * The common model of `sparse`: a replica beside the trainer's parameters, to which each site adds all sites' published updates.
 * Checkpoints, joiners and the result get the replica, unless the site has trained alone and published nothing.
 */
export class ReplicatedModel extends AveragedModel {
  override readonly isReplicated = true

  get #replica(): SharedModel {
    return this.averager.shared!
  }

  /** Whether the replica is only the trunk. The experts after it are the trainer's, and end with a final mean. */
  get #isTrunk(): boolean {
    const { form } = this.c.member.hosting
    return form === 'experts' || form === 'mixture'
  }

  override get delivery(): Delivery | undefined {
    return this.#replica.delivery
  }

  override async open(): Promise<void> {
    const logs = this.init.resumed?.progress?.version
    if (logs) await this.#replica.reset(logs)
  }

  override async lend(...[into, copyShown]: Parameters<CommonModel['lend']>): ReturnType<CommonModel['lend']> {
    if (this.#isTrunk) await copyShown()
    const version = await this.#replica.lend(into)
    return { version, hashes: this.#replica.hashesAt?.(version), step: this.c.member.progress.step }
  }

  override async freeze(own?: ModelState): Promise<FrozenModel> {
    const { trainer } = this.c
    const replica = this.#replica
    if (replica.isBehindTrainer) return await super.freeze(own)
    const { paged } = trainer
    const { final } = replica
    if (final && !this.#isTrunk)
      return {
        ...(paged ? bareState(paged.step) : (own ?? (await trainer.save()))),
        ...this.#named(final.parameters, final.version),
      }
    const state = paged
      ? { ...bareState(paged.step), parameters: scratchOf(trainer, paged.length) }
      : own?.parameters instanceof Float32Array
        ? { ...own, parameters: own.parameters }
        : await trainer.save()
    // A lone trainer may have made a step meanwhile.
    if (replica.isBehindTrainer) return state
    return {
      ...state,
      ...this.#named(state.parameters, await filling(state.parameters, replica.copy(state.parameters))),
    }
  }

  /**
   * Pairs a copy of the replica with its version and known hashes. A built-in trainer's copy gets no hashes, because
   * its next `save` overwrites it.
   */
  #named(values: LongSource, logs: LogCounts): Pick<FrozenModel, 'parameters' | 'logs'> {
    return { parameters: withHashes(values, this.c.trainer.paged && this.#replica.hashesAt?.(logs)), logs }
  }

  override candidateSource(otherSites: number): CandidateSource {
    const { isBehindTrainer, isInexact } = this.#replica
    // The replica of a trunk lacks the experts.
    if (isBehindTrainer || this.#isTrunk) return super.candidateSource(otherSites)
    // No other site holds an inexact replica's values, so each would need a copy.
    return { isOwn: false, copies: isInexact ? otherSites : 0 }
  }

  override async copyCandidate(into: LongVector, { logs }: Origin, signal: AbortSignal): Promise<Origin> {
    return { logs: await (this.#replica.copyAt?.(into, logs, signal) ?? this.#replica.copy(into)) }
  }

  /**
   * Admits nearly every peer, because updates name the start that they belong to, and take a site that is behind to the
   * others' model. Only a site that was left behind and has run ahead alone is refused.
   */
  override async admits(peer: PeerId): Promise<boolean> {
    const { models, history } = this.progress
    if (!history.isLeftBehind(peer) || this.c.member.membership.get(peer)?.state === 'joining') return true
    await models.meet(peer)
    const met = models.get(peer)
    return !met || met.isNear || !hasRunAhead(peer, met.version, history.version)
  }

  /** Reports a fork of the replica. A custom averager without `branches` decides by itself which side gives way. */
  override get fork(): CommonModel['fork'] {
    if (!this.#replica.isForked) return undefined
    return this.#replica.branches ? 'open' : 'lost'
  }

  async branches(sites: readonly PeerId[], signal: AbortSignal): Promise<PeerId[][] | undefined> {
    return await this.#replica.branches?.(sites, signal)
  }

  override async onAdopted({ parameters, origin, version }: Adopted): Promise<void> {
    if (!parameters) return
    if (origin) return await this.#replica.reset(origin.logs, parameters)
    // No update from before a rollback may fit the new start.
    const base = sha256Of(`${version?.rollbacks} ${await hashLong(parameters, this.c.clock)}`).slice(0, 16)
    await this.#replica.reset({ base, counts: {} }, parameters)
  }

  override async restore(): Promise<boolean> {
    if (this.#replica.isBehindTrainer || this.#isTrunk) return false
    const parameters = scratchOf(this.c.trainer, this.c.trainer.layout.length)
    const logs = await this.#replica.copy(parameters)
    await this.adopt({ parameters, origin: { logs } }).finally(() => release(parameters))
    return true
  }

  replay(signal: AbortSignal): Promise<PeerId[]> {
    return this.#replica.catchUp(this.c.member.progress.step, signal)
  }

  override async adoptFetched(
    { parameters, step, sender, version: logs, hashes, latest }: Fetched,
    signal: AbortSignal,
  ): Promise<void> {
    // A built-in trainer may have put experts of its own into the download.
    await this.adopt({
      parameters: withHashes(parameters, this.c.trainer.paged && hashes),
      step,
      version: sender?.version,
      origin: { logs },
    })
    // Updates that were published meanwhile come first, so that nobody waits for this site while it adds them.
    await this.replay(signal)
    await this.adopt({ step, version: (await latest())?.version, origin: {} })
  }

  override async permit(signal: AbortSignal): Promise<number> {
    if (this.progress.plan.cut.aborted) return Infinity
    return Math.min(this.c.member.progress.step + FORK_STEPS, await super.permit(signal))
  }

  get pacing(): LinkPacing | undefined {
    return this.#replica.pacing
  }

  overdue(steps: number, signal: AbortSignal): Promise<void> | undefined {
    return this.#replica.overdue(steps, signal)
  }

  /** Ends the run without a final mean. The sites only make sure that all hold the same updates. */
  override async finish(actions: EndingActions, signal: AbortSignal): Promise<Ending> {
    const { trainer, member } = this.c
    const replica = this.#replica
    const ms = lingerMs(this.init)
    const expectsMean = this.init.finalMean !== false
    // Sites that are through sooner must not give this one up.
    const limitMs = Math.max(ms, 1000 * this.init.specification.heartbeat.timeout) / 2
    const { pace, earlyEnd, waiting } = this.progress
    await replica.flush(signal, limitMs, {
      isUrgent: pace.mode === 'deadline' || earlyEnd.isOrdered === true,
      onWait: progress =>
        waiting.set({ reason: 'link', sites: [], limitMs: Math.min(limitMs, LONGEST_FLUSH_MS), ...progress }),
    })
    waiting.set(undefined)
    this.progress.deliveries.onFlushed()
    await this.#linger(actions, ms, signal)
    const sites = (): PeerId[] => (expectsMean ? member.finishedHosts() : [])
    if (sites().length === 0 && replica.isBehindTrainer) return { ...ENDS_ALONE, expectsMean }
    const members = await replica.agree(sites, Math.max(LEAST_AGREEMENT_MS, ms), signal)
    await restoreModel(trainer, await this.freeze())
    const isMean = members.length > 1
    // A model in stages or slices is measured when all of them are final.
    if (isMean && member.hosting.form !== 'cut') await actions.evaluate()
    return { ...ENDS_ALONE, expectsMean, members, isMean, holders: replica.final?.holders }
  }

  async #linger(actions: EndingActions, ms: number, signal: AbortSignal): Promise<void> {
    const over = new AbortController()
    // The sleep rejects if the wait was over sooner, and then no checkpoint is needed.
    const saving = this.c.clock.sleep(UNSAVED_MS, over.signal).then(
      () => actions.save(),
      () => {},
    )
    try {
      const settings = { ...this.settings, ...actions, ms, save: async () => {} }
      await (this.#isTrunk ? finishTogether : linger)(this.c, this.c.member, settings, signal)
    } finally {
      over.abort('the wait is over')
      await saving
    }
  }
}

import { expertsOf, mixtureOf } from '../compute/models/registry.ts'
import { type PeerTrainer, trainsExperts } from '../compute/trainer/trainer.ts'
import type { Clock } from '../core/clock.ts'
import { withDeadline } from '../core/deadline.ts'
import { discard } from '../core/debug-log.ts'
import { MurmurError } from '../core/errors.ts'
import { isExpert, trainedShards } from '../core/expert-layout.ts'
import type { ParameterLayout, Shard } from '../core/layout.ts'
import type { ProcessorTime } from '../core/processor-time.ts'
import type { Random } from '../core/random.ts'
import { Reputation } from '../core/reputation.ts'
import type { Telemetry } from '../core/telemetry.ts'
import type { AveragerFactory } from '../exchange/averager.ts'
import { Membership } from '../network/membership/membership.ts'
import { isEstablished, type Status } from '../network/membership/status.ts'
import { withReplaceableHandlers } from '../network/replaceable-handlers.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import type { TokenCounts } from '../run/checkpoint/checkpoint-store.ts'
import type { CopyStore } from '../run/checkpoint/copy-store.ts'
import { partLayouts } from '../run/checkpoint/part-layouts.ts'
import type { SavedProgress } from '../run/checkpoint/saved-progress.ts'
import { membershipOf } from '../run/specification/heartbeat-scope.ts'
import { runId } from '../run/specification/run-id.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import type { CommonModel } from './common-model/common-model.ts'
import { rulesOf } from './common-model/rules.ts'
import { inPieces, type ShardGroup, shardGroupsOf } from './ending/shard-groups.ts'
import { MixtureHosting } from './shards/copies/mixture-hosting.ts'
import type { AveragingSite } from './shards/hosting/hosted-averaging.ts'
import { HostedAveraging } from './shards/hosting/hosted-averaging.ts'
import { hostedLayout } from './shards/hosting/hosted-layout.ts'
import { KeptParts } from './shards/hosting/kept-parts.ts'
import type { PartSite } from './shards/hosting/part-hosting.ts'
import { PartHosting } from './shards/hosting/part-hosting.ts'
import { PartVersions } from './shards/hosting/part-versions.ts'
import { ExpertHosting } from './starting/joining/expert-hosting.ts'
import { handOver } from './starting/joining/hand-over.ts'
import { serveState } from './starting/joining/serve-state.ts'
import { MAX_COUNTS } from './starting/joining/state-protocol.ts'
import { serveWitness } from './starting/joining/witnesses.ts'
import { SwarmTokens } from './training/progress/swarm-tokens.ts'

export interface SwarmMemberComponents {
  /** Started. The peer leaves it running: its owner stops it. */
  transport: Transport
  /** Idle. The peer leaves it open: its owner closes it. */
  trainer: PeerTrainer
  clock: Clock
  /** What `averaging.every: auto` charges for exchanges. @default exchanges take no processor time */
  processorTime?: () => ProcessorTime
  /** Bytes of the frozen base that joiners have fetched from this peer. @default 0 */
  baseBytesSent?(): number
  /** For other hosts' stages, slices or experts. @default memory */
  copies?: CopyStore | undefined
  random: Random
  telemetry: Telemetry
  /** Called with every status that another peer published. Must return at once and never throw. */
  onStatus?(peer: PeerId, status: Status): void
}

export interface SwarmMemberInit {
  specification: RunSpecification
  /**
   * Names of the layout's shards that this peer hosts: it averages them, sends them to joiners and gets them from the swarm
   * when it joins. The parameters of the others are its own alone. @default all
   */
  hosts?: readonly string[]
  /** Experts that it trains whatever others do, where peers hold all experts and share out which to train. @default none */
  keeps?: readonly string[]
  /** Averages in place of the algorithm that the specification names. All peers of a run need the same. @default that algorithm */
  averager?: AveragerFactory
  /** What an earlier session finished, and the shards that it hosted; the trainer already holds its state. @default nothing */
  resumed?: Progress &
    Pick<SwarmMemberInit, 'hosts'> & { othersTokens?: TokenCounts | undefined; progress?: SavedProgress | undefined }
  /** Whether `resumed` comes from another run, and is what this one starts from. @default false */
  isFounding?: boolean
  /** Gets the swarm's parameters before training, from this peer first. @default trains from its own */
  introducer?: PeerId
  /** No other peer can reach it, so it looks for none. @default false */
  alone?: boolean
  /** Seconds that an exchange under way may still take when this peer leaves. Must be > 0. @default 1.2 */
  lastExchange?: number
  /** What others call it. @default nothing: they show the end of its id */
  name?: string
  /** Where this peer is, for algorithms that average often inside a region and seldom between. @default unknown */
  region?: string
}

export interface Progress {
  /** Local steps finished. */
  step: number
  /** Tokens trained on. */
  tokens: number
}

/** Milliseconds for the parts of a polite leave. */
const LEAVE_MS = { announcement: 300, exchange: 1200 }

const isAwaited = ({ state }: Status): boolean => !['lingering', 'paused', 'serving'].includes(state)

interface MemberComponents extends SwarmMemberComponents {
  site: AveragingSite & PartSite
  createAverager: AveragerFactory
}

/**
 * A peer's presence in the swarm: it announces itself, sends its shards to joiners, and answers averaging.
 *
 * The others see it as `joining` until it holds the swarm's parameters, and again while those are replaced. It is then `training`,
 * `paused` while a limit holds it, `lingering` after its last step, and finally `leaving`. Only while it trains or lingers is it
 * ready to average.
 */
export class SwarmMember {
  readonly membership: Membership
  readonly averaging: HostedAveraging
  readonly nameOf: AveragingSite['nameOf']
  /** Where a peer holds only the experts that it hosts; else undefined. */
  readonly experts: ExpertHosting | undefined
  /** Where a peer holds all experts and trains some; else undefined. */
  mixture: MixtureHosting | undefined
  /** Undefined for a model that is not cut into stages or slices. */
  readonly part: PartHosting | undefined
  /** Both are undefined unless peers hold different parts of the model. */
  readonly parts: PartVersions | undefined
  readonly kept: KeptParts | undefined
  /** Whether it also sends the experts of a mixture that it does not train, as the ending needs. */
  sendsCopies = false
  /** What the other peers have proven to this one. */
  readonly reputation: Reputation
  /** Kept up to date by the peer that trains. */
  progress: Progress
  /** What the other peers have trained on. */
  readonly others: SwarmTokens
  /** See `withdraw`. */
  isLeftOut = false
  /** Whether its step has ever fallen in this session. */
  hasGoneBack = false
  /** Steps before this session. */
  #firstStep: number
  readonly #c: MemberComponents
  readonly #init: SwarmMemberInit
  readonly #run: string
  /** The whole vector, with the hosted shards alone. */
  #layout: ParameterLayout
  /** Holds the swarm's parameters, or its own where there was no swarm. */
  #ready = false
  #paused = false
  #learningRate = Number.NaN

  /** @throws MurmurError `USAGE` if `hosts` is empty or names a shard that the layout lacks */
  constructor(components: MemberComponents, init: SwarmMemberInit) {
    // After a pause, a new `MixtureHosting` answers in place of the former.
    this.#c = { ...components, transport: withReplaceableHandlers(components.transport) }
    this.#init = init
    this.nameOf = components.site.nameOf
    this.#run = runId(init.specification)
    this.#layout = hostedLayout(components.trainer.layout, init.hosts)
    this.reputation = new Reputation(components.clock)
    const { step = 0, tokens = 0 } = init.resumed ?? {}
    this.progress = { step, tokens }
    this.#firstStep = step
    this.others = new SwarmTokens(components.transport.id)
    this.others.adopt(init.resumed?.othersTokens ?? {})
    this.membership = this.#createMembership()
    const experts = expertsOf(init.specification.model)
    const hosting = {
      ...components,
      reputation: this.reputation,
      membership: this.membership,
      run: this.#run,
      layout: this.#layout,
      nameOf: this.nameOf,
      step: () => this.progress.step,
      lastStep: () => ({ step: this.progress.step, learningRate: this.#learningRate }),
    }
    const layouts = init.alone ? [] : partLayouts(components.trainer, init.specification)
    const held = this.hosts.filter(name => init.resumed && init.resumed.hosts?.includes(name) !== false)
    const saved = init.resumed?.progress?.parts
    this.parts = layouts.length > 0 ? new PartVersions(hosting, { layouts, held, saved }) : undefined
    this.kept = this.parts && new KeptParts({ ...hosting, parts: this.parts })
    this.experts = experts === undefined ? undefined : new ExpertHosting(hosting, experts)
    this.mixture = this.#createMixture()
    this.part = PartHosting.of({ ...hosting, parts: this.parts, specification: init.specification })
    const { region, lastExchange } = init
    this.averaging = new HostedAveraging(
      hosting,
      {
        run: this.#run,
        factory: components.createAverager,
        region,
        lastExchangeMs: lastExchange === undefined ? LEAVE_MS.exchange : lastExchange * 1000,
      },
      this.shards,
    )
  }

  get layout(): ParameterLayout {
    return this.#layout
  }

  /** False while it joins, pauses or replaces its parameters. */
  get isReady(): boolean {
    return this.#ready
  }

  /** The shards that this peer hosts. */
  get shards(): readonly Shard[] {
    return this.#layout.shards
  }

  /** The names of the hosted shards. */
  get hosts(): string[] {
    return this.shards.map(({ name }) => name)
  }

  /** False for a peer that trains on the text of others alone. */
  get hasText(): boolean {
    return this.part?.hasText ?? true
  }

  /** False in a run whose peers train alone. */
  get averages(): boolean {
    return this.#init.averager !== undefined || rulesOf(this.#init.specification).averages
  }

  /**
   * Joins the swarm; from then on other peers may average with this one.
   * @param catchUp says whether it has taken the swarm's parameters
   */
  async join(common: CommonModel, signal: AbortSignal, catchUp: () => Promise<boolean>): Promise<void> {
    const { transport, trainer, clock, telemetry } = this.#c
    const { region, name } = this.#init
    telemetry.record({ type: 'state', state: 'connecting' })
    this.membership.update({ state: 'joining', shards: this.hosts, backend: trainer.description.backend, region, name })
    await common.open()
    await this.kept?.start()
    await this.part?.start()
    const layout = () => (this.sendsCopies ? trainer.layout : this.#layout)
    const parameters = common.shown
    await serveState({
      transport,
      parameters,
      get layout() {
        return layout()
      },
      run: this.#run,
      clock,
      common,
      kept: this.kept,
      reputation: this.reputation,
      progress: () => ({ ...this.progress, counts: this.#counts() }),
      // Old parameters are better than none, while the whole swarm is paused.
      ready: () =>
        !common.isEmpty && !this.isLeftOut && (this.#ready || (this.#paused && this.established().length === 0)),
    })
    await serveWitness({
      ...this.#c,
      parameters,
      get layout() {
        return layout()
      },
      run: this.#run,
      ready: () => this.#ready && !this.isLeftOut,
    })
    await this.membership.start(signal)
    const isBehind = await catchUp()
    await this.mixture?.start(isBehind, signal)
    this.#ready = true
    await this.averaging.averager.start()
  }

  /** Trains alone. It hosts nothing, so nobody averages with it or takes its parameters. */
  withdraw(): void {
    this.isLeftOut = true
    this.membership.update({ shards: [] })
    void this.averaging.stop()
  }

  /** Hosts nothing until `resume`, so that the others go on as if it had left. Heartbeats continue. Never rejects. */
  async pause(): Promise<void> {
    await this.#handOver()
    this.#paused = true
    this.membership.update({ state: 'paused', shards: [], tokensPerSecond: 0 })
    await this.averaging.stop()
  }

  /** Catches up as after a restart. The trainer must be idle. */
  async resume(signal: AbortSignal, catchUp: () => Promise<boolean>): Promise<void> {
    this.#paused = false
    if (this.isLeftOut) return
    this.membership.update({ state: 'joining', shards: this.hosts })
    const isBehind = await catchUp()
    this.mixture = this.#createMixture()
    await this.mixture?.start(isBehind, signal)
    this.#ready = true
    await this.averaging.replace(this.shards)
  }

  /** Neither averages nor sends its parameters while they are replaced. The trainer must be idle. */
  async whileAway<T>(state: 'training' | 'lingering', replace: () => Promise<T>): Promise<T> {
    this.#ready = false
    this.membership.update({ state: 'joining' })
    await this.averaging.stop()
    const replaced = await replace()
    this.#ready = true
    if (!this.isLeftOut) await this.averaging.replace(this.shards)
    this.membership.update({ state, shards: this.isLeftOut ? [] : this.hosts, ...this.progress })
    return replaced
  }

  /** Tells the others that it has made its last step. */
  announceFinished(): void {
    this.#c.telemetry.record({ type: 'state', state: 'lingering' })
    this.membership.update({ state: 'lingering' })
  }

  /** Sets its step, without having trained. */
  moveTo(step: number): void {
    this.hasGoneBack ||= step < this.progress.step
    this.progress = { ...this.progress, step }
    this.#firstStep = step
  }

  /** Called when local steps are finished, `step` in all. Starts what is due and returns at once. */
  onStep(step: number, learningRate = Number.NaN): void {
    this.#learningRate = learningRate
    this.averaging.averager.onStep(step)
    this.mixture?.onStep(step)
  }

  /** Hands experts, a stage or a slice over that no other peer hosts, announces that it leaves and lets the exchange under way end. Never rejects. */
  async leave(): Promise<void> {
    const { clock } = this.#c
    await this.averaging.drain()
    await this.#handOver()
    this.#paused = false
    this.part?.stop()
    // Announced first, so that no peer picks a partner that is about to refuse.
    await withDeadline(clock, LEAVE_MS.announcement, 'announcing the leave', undefined, deadline =>
      this.membership.stop(deadline),
    ).catch(discard('leaving the swarm')) // the others notice the silence
    await this.averaging.stop()
  }

  async #handOver(): Promise<void> {
    await this.mixture?.stop()
    const { parts, kept, membership } = this
    if (this.#ready && parts) {
      const held = parts.names.filter(name => parts.own(name) || kept?.isNeeded(name))
      await handOver(
        { ...this.#c, membership, reputation: this.reputation, run: this.#run },
        held.map(name => parts.layouts.get(name)!.shards),
        parts.names,
      )
    } else if (this.#ready) await this.mixture?.handOver()
    this.#ready = false
  }

  /** Number of live peers that have neither finished the run nor paused. */
  unfinished(): number {
    return this.membership.peers().filter(isAwaited).length
  }

  /** This peer's shards by the peers that host them too. */
  get shardGroups(): readonly ShardGroup[] {
    const groups = shardGroupsOf(this.shards, {
      peers: () => this.membership.peers().filter(({ peer }) => !this.#c.site.isApart(peer)),
    })
    // Released peers expect the groups of built-in models whole.
    return this.#init.specification.model.kind === 'external' ? groups.flatMap(inPieces) : groups
  }

  /** Number of unfinished peers that have proven that they take part: nobody else is waited for. */
  stragglers(): number {
    const { membership, reputation } = this
    return membership.peers().filter(member => isAwaited(member) && reputation.isProven(member.peer)).length
  }

  /** Live peers that have the swarm's parameters. */
  established(): PeerId[] {
    return this.membership
      .peers()
      .filter(isEstablished)
      .map(({ peer }) => peer)
  }

  #counts(): TokenCounts {
    return { ...this.others.counts(MAX_COUNTS - 1), [this.#c.transport.id]: this.progress.tokens }
  }

  #onStatus(peer: PeerId, status: Status): void {
    const delivered = status.exchanges?.filter(({ outcome }) => outcome === 'ok') ?? []
    this.reputation.vouched(
      peer,
      delivered.map(({ partner }) => partner),
    )
    // Not the difference of `progress.tokens`, which leaves out the text of others.
    const worked = (this.progress.step - this.#firstStep) * this.#c.trainer.description.tokensPerStep
    this.others.receive(peer, status.tokens, worked)
    this.#c.onStatus?.(peer, status)
  }

  #createMembership(): Membership {
    const { transport, clock, random, telemetry } = this.#c
    const onStatus = (peer: PeerId, status: Status) => this.#onStatus(peer, status)
    return new Membership(
      { transport, clock, random: random.fork('membership'), telemetry, onStatus, reputation: this.reputation },
      { run: this.#run, ...membershipOf(this.#init.specification) },
    )
  }

  #createMixture(): MixtureHosting | undefined {
    const { specification, alone, keeps: pinned = [] } = this.#init
    const { copyEvery = 0 } = mixtureOf(specification.model) ?? {}
    if (copyEvery === 0 || alone) return undefined
    const { trainer, random } = this.#c
    if (!trainsExperts(trainer))
      throw new MurmurError({ code: 'USAGE', message: 'Expected a trainer that can train experts' })
    const { interval, timeout } = specification.heartbeat
    return new MixtureHosting(
      {
        ...this.#c,
        parameters: trainer,
        layout: trainer.layout,
        run: this.#run,
        membership: this.membership,
        random: random.fork('copies'),
        step: () => this.progress.step,
        trained: () => this.hosts.filter(isExpert),
        train: experts => this.#train(experts),
      },
      {
        copyEvery,
        feedback: trainer.description.feedback ?? false,
        interval: interval * 1000,
        timeout: timeout * 1000,
        pinned,
      },
    )
  }

  /** From now on trains, averages and sends these experts beside the trunk, and no others. */
  async #train(experts: readonly string[]): Promise<void> {
    const { trainer } = this.#c
    const shards = trainedShards(trainer.layout, experts)
    // First, because it takes a while, in which others would find no averager to answer them.
    await trainer.train?.(shards)
    this.#layout = hostedLayout(trainer.layout, shards)
    await this.averaging.replace(this.shards)
    this.membership.update({ shards: this.hosts })
  }
}

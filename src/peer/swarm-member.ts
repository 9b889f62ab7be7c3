import type { PeerTrainer } from '../compute/trainer/trainer.ts'
import type { Clock } from '../core/clock.ts'
import { withDeadline } from '../core/deadline.ts'
import { discard } from '../core/debug-log.ts'
import type { ParameterLayout, Shard } from '../core/layout.ts'
import type { ProcessorTime } from '../core/processor-time.ts'
import type { Random } from '../core/random.ts'
import { Reputation } from '../core/reputation.ts'
import type { Telemetry } from '../core/telemetry.ts'
import type { AveragerFactory } from '../exchange/averager.ts'
import { Membership } from '../network/membership/membership.ts'
import { isEstablished, type Status } from '../network/membership/status.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import type { TokenCounts } from '../run/checkpoint/checkpoint-store.ts'
import type { CopyStore } from '../run/checkpoint/copy-store.ts'
import type { SavedProgress } from '../run/checkpoint/saved-progress.ts'
import { membershipOf } from '../run/specification/heartbeat-scope.ts'
import { runId } from '../run/specification/run-id.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import type { CommonModel } from './common-model/common-model.ts'
import { rulesOf } from './common-model/rules.ts'
import { inPieces, type ShardGroup, shardGroupsOf } from './ending/shard-groups.ts'
import type { LifeCycle } from './life/life-cycle.ts'
import type { AveragingSite } from './shards/hosting/hosted-averaging.ts'
import { HostedAveraging } from './shards/hosting/hosted-averaging.ts'
import { hostedLayout } from './shards/hosting/hosted-layout.ts'
import type { Hosting } from './shards/hosting.ts'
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
  life: LifeCycle
  site: AveragingSite
  /** The hosting needs this member, so it exists only after the constructor. */
  hosting(): Hosting
  createAverager: AveragerFactory
}

/** A peer's presence in the swarm: it announces its phase in heartbeats, sends its shards to joiners, and answers averaging. */
export class SwarmMember {
  readonly life: LifeCycle
  readonly membership: Membership
  readonly averaging: HostedAveraging
  readonly nameOf: AveragingSite['nameOf']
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
  /** The full layout, listing only hosted shards. */
  #layout: ParameterLayout
  #learningRate = Number.NaN

  /** @throws MurmurError `USAGE` if `hosts` is empty or names a shard that the layout lacks */
  constructor(components: MemberComponents, init: SwarmMemberInit) {
    this.#c = components
    this.life = components.life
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
    this.life.watch(() => this.#announce())
    const { region, lastExchange } = init
    this.averaging = new HostedAveraging(
      {
        ...components,
        reputation: this.reputation,
        membership: this.membership,
        lastStep: () => ({ step: this.progress.step, learningRate: this.#learningRate }),
      },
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

  get hosting(): Hosting {
    return this.#c.hosting()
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
    return !this.hosting.servedSites
  }

  /** False in a run whose peers train alone. */
  get averages(): boolean {
    return this.#init.averager !== undefined || rulesOf(this.#init.specification).averages
  }

  /** Begins to send heartbeats and to answer other peers. Joiners get parameters only in a phase that has a model. */
  async open(common: CommonModel, signal: AbortSignal): Promise<void> {
    const { transport, trainer, clock, life } = this.#c
    const { region, name } = this.#init
    this.membership.update({ backend: trainer.description.backend, region, name })
    await common.open()
    await this.hosting.open()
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
      kept: this.hosting.kept,
      reputation: this.reputation,
      progress: () => ({ ...this.progress, counts: this.#counts() }),
      // Old parameters are better than none, while the whole swarm is paused.
      ready: () =>
        !common.isEmpty && !this.isLeftOut && (life.isReady || (life.hasModel && this.established().length === 0)),
    })
    await serveWitness({
      ...this.#c,
      parameters,
      get layout() {
        return layout()
      },
      run: this.#run,
      ready: () => life.isReady && !this.isLeftOut,
    })
    await this.membership.start(signal)
  }

  /** Trains alone. It hosts nothing, so nobody averages with it or takes its parameters. */
  withdraw(): void {
    this.isLeftOut = true
    this.membership.update({ shards: [] })
    void this.averaging.stop()
  }

  /** From now on averages and sends these shards, and no others. */
  async host(shards: readonly string[]): Promise<void> {
    this.#layout = hostedLayout(this.#c.trainer.layout, shards)
    await this.averaging.replace(this.shards)
    this.membership.update({ shards: this.hosts })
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
  }

  /** Hands experts, a stage or a slice over that no other peer hosts, announces that it leaves and lets the exchange under way end. Never rejects. */
  async leave(): Promise<void> {
    const { clock } = this.#c
    await this.averaging.drain()
    await this.hosting.handOver()
    this.life.enter('leaving')
    this.hosting.close()
    // Announced first, so that no peer picks a partner that is about to refuse.
    await withDeadline(clock, LEAVE_MS.announcement, 'announcing the leave', undefined, deadline =>
      this.membership.stop(deadline),
    ).catch(discard('leaving the swarm')) // the others notice the silence
    await this.averaging.stop()
  }

  /** A paused site hosts nothing, so that the others go on as if it had left. */
  #announce(): void {
    const { heartbeat: state } = this.life
    if (!state) return
    this.membership.update({
      state,
      shards: state === 'paused' || this.isLeftOut ? [] : this.hosts,
      ...(state === 'paused' ? { tokensPerSecond: 0 } : state !== 'joining' && this.progress),
    })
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
}

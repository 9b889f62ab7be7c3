import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { discard } from '../../core/debug-log.ts'
import type { Telemetry } from '../../core/events/telemetry.ts'
import type { ProcessorTime } from '../../core/machine/processor-time.ts'
import type { Random } from '../../core/math/random.ts'
import { Reputation } from '../../core/mesh/reputation.ts'
import type { ParameterLayout, Shard } from '../../core/model/layout.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { AveragerFactory } from '../../exchange/averager.ts'
import { Membership } from '../../network/membership/membership.ts'
import { isEstablished, type Status } from '../../network/membership/status.ts'
import { countServed } from '../../network/protocol-bytes.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { TokenCounts } from '../../run/checkpoint/checkpoint-store.ts'
import type { CopyStore } from '../../run/checkpoint/copy-store.ts'
import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import { membershipOf } from '../../run/specification/heartbeat-scope.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { serveState } from '../transfer/serve-state.ts'
import { MAX_COUNTS, STATE_PROTOCOL } from '../transfer/state-protocol.ts'
import { serveWitness } from '../transfer/witnesses.ts'
import type { CommonModel } from './common-model.ts'
import { type AveragingSite, HostedAveraging } from './hosted-averaging.ts'
import { hostedLayout } from './hosted-layout.ts'
import type { Hosting } from './hosting.ts'
import type { LifeCycle } from './life-cycle.ts'
import { rulesOf } from './rules.ts'
import { inPieces, type ShardGroup, shardGroupsOf } from './shard-groups.ts'
import { SwarmTokens } from './swarm-tokens.ts'

export interface SwarmMemberComponents {
  /** A started transport. The peer leaves it running, and its owner stops it. */
  transport: Transport
  /** An idle trainer. The peer leaves it open, and its owner closes it. */
  trainer: PeerTrainer
  clock: Clock
  /**
   * Returns the processor time used so far, from which `averaging.every: auto` computes what exchanges cost.
   * @default exchanges take no processor time
   */
  processorTime?: () => ProcessorTime
  /** The store for copies of other hosts' stages, slices or experts. @default memory */
  copies?: CopyStore | undefined
  random: Random
  telemetry: Telemetry
  /** Called with every status that another peer published. Must return at once and never throw. */
  onStatus?(peer: PeerId, status: Status): void
}

export interface SwarmMemberInit {
  specification: RunSpecification
  /**
   * The names of the layout's shards that this peer hosts: it averages them, sends them to joiners, and gets them from
   * the swarm when it joins. Its values of all other shards stay local.
   * @default all
   */
  hosts?: readonly string[]
  /**
   * The experts that this peer trains whatever others do, in a run whose peers hold all experts and share out which to
   * train.
   * @default none
   */
  keeps?: readonly string[]
  /**
   * An averager to use in place of the algorithm that the specification names. All peers of a run need the same.
   * @default that algorithm
   */
  averager?: AveragerFactory
  /**
   * The progress of an earlier session, and the shards that it hosted. The trainer already holds its state.
   * @default nothing
   */
  resumed?: Progress &
    Pick<SwarmMemberInit, 'hosts'> & { othersTokens?: TokenCounts | undefined; progress?: SavedProgress | undefined }
  /** Whether `resumed` comes from another run, and is what this one starts from. @default false */
  isFounding?: boolean
  /** The peer to ask first for the swarm's parameters before training. @default trains from its own parameters */
  introducer?: PeerId
  /** Whether no other peer can reach this one, so that it looks for none. @default false */
  alone?: boolean
  /** The seconds that an exchange under way may still take when this peer leaves. Must be > 0. @default 1.2 */
  lastExchange?: number
  /** The name under which other peers show this one. @default nothing: they show the end of its id */
  name?: string
  /** Where this peer is, for algorithms that average often inside a region and seldom between. @default unknown */
  region?: string
  /** Whether this peer is a page in a browser, which stores no model, and so has no say in the best one. @default false */
  isVolunteer?: boolean | undefined
}

export interface Progress {
  /** The number of local steps finished. */
  step: number
  /** The number of tokens trained on. */
  tokens: number
}

/** The milliseconds that a polite leave allows for announcing it, and for the exchange under way. */
const LEAVE_MS = { announcement: 300, exchange: 1200 }

const isAwaited = ({ state }: Status): boolean => !['lingering', 'paused', 'serving'].includes(state)

interface MemberComponents extends SwarmMemberComponents {
  life: LifeCycle
  site: AveragingSite
  /** Returns the hosting. That needs this member, so do not call this before the constructor has returned. */
  hosting(): Hosting
  createAverager: AveragerFactory
}

/** A peer's presence in the swarm: it announces its phase in heartbeats, sends its shards to joiners, and answers averaging. */
export class SwarmMember {
  readonly life: LifeCycle
  readonly membership: Membership
  readonly averaging: HostedAveraging
  readonly nameOf: AveragingSite['nameOf']
  /** Whether this peer also sends the experts of a mixture that it does not train, as the end of a run requires. */
  sendsCopies = false
  /** Returns the bytes of parameters that other peers have fetched from this one. */
  stateBytesSent = (): number => 0
  /** This peer's record of how the other peers have behaved. */
  readonly reputation: Reputation
  /** This peer's steps and tokens. The code that trains updates them. */
  progress: Progress
  /** The number of tokens that each other peer has trained on. */
  readonly others: SwarmTokens
  /** Whether this peer trains alone because `withdraw` was called. */
  isLeftOut = false
  /** Whether this peer's step has ever been set back in this session. */
  hasGoneBack = false
  /** The step from which this session's own work counts: the resumed one, or that of the last `moveTo`. */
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

  /** Whether this peer has training data. False for one that only computes on the text of other sites. */
  get hasText(): boolean {
    return !this.hosting.servedSites
  }

  /** Whether the run averages at all. False if its peers train alone. */
  get averages(): boolean {
    return this.#init.averager !== undefined || rulesOf(this.#init.specification).averages
  }

  /** Begins to send heartbeats and to answer other peers. Joiners get parameters only in a phase that has a model. */
  async open(common: CommonModel, signal: AbortSignal): Promise<void> {
    const { transport, trainer, clock, life } = this.#c
    const { region, name, isVolunteer } = this.#init
    this.membership.update({ backend: trainer.description.backend, region, name, ...(isVolunteer && { isVolunteer }) })
    await common.open()
    await this.hosting.open()
    const layout = () => (this.sendsCopies ? trainer.layout : this.#layout)
    const served = countServed(transport, STATE_PROTOCOL)
    this.stateBytesSent = served.bytes
    await serveState({
      transport: served.transport,
      parameters: trainer,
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
      ready: () => !this.isLeftOut && (life.isReady || (life.hasModel && this.established().length === 0)),
    })
    await serveWitness({
      ...this.#c,
      parameters: trainer,
      get layout() {
        return layout()
      },
      run: this.#run,
      ready: () => life.isReady && !this.isLeftOut,
    })
    await this.membership.start(signal)
  }

  /** Makes this peer train alone. It then hosts nothing, so nobody averages with it or takes its parameters. */
  withdraw(): void {
    this.isLeftOut = true
    this.membership.update({ shards: [] })
    void this.averaging.stop()
  }

  /** Changes the hosted shards: from then on, the peer averages and sends these and no others. */
  async host(shards: readonly string[]): Promise<void> {
    this.#layout = hostedLayout(this.#c.trainer.layout, shards)
    await this.averaging.replace(this.shards)
    this.membership.update({ shards: this.hosts })
  }

  /** Sets this peer's step without training, as when it takes over another model. */
  moveTo(step: number): void {
    this.hasGoneBack ||= step < this.progress.step
    this.progress = { ...this.progress, step }
    this.#firstStep = step
  }

  /** Starts the exchanges that are due, and returns at once. Call it after local steps, with their total as `step`. */
  onStep(step: number, learningRate = Number.NaN): void {
    this.#learningRate = learningRate
    this.averaging.averager.onStep(step)
  }

  /**
   * Hands over any experts, stage or slice that no other peer hosts, announces that this peer leaves, and lets the
   * exchange under way end. Never rejects.
   */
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

  /** Puts the phase into the heartbeat. A paused site lists no shards, so that the others go on as if it had left. */
  #announce(): void {
    const { heartbeat: state } = this.life
    if (!state) return
    this.membership.update({
      state,
      shards: state === 'paused' || this.isLeftOut ? [] : this.hosts,
      ...(state === 'paused' ? { tokensPerSecond: 0 } : state !== 'joining' && this.progress),
    })
  }

  /** Returns the number of live peers that have neither finished the run nor paused. */
  unfinished(): number {
    return this.membership.peers().filter(isAwaited).length
  }

  /** The shards that end with a final mean, grouped by the peers that host them too. */
  get shardGroups(): readonly ShardGroup[] {
    const groups = this.#groups()
    if (this.averaging.endsWithOneModel) return groups.slice(1)
    // A mixture's trunk and experts have different hosts, and each mean counts by itself.
    return groups.length === 1 ? inPieces(groups[0]!) : groups
  }

  /** Returns the other hosts of this peer's model, stage, slice or trunk that have finished the run. */
  finishedHosts(): PeerId[] {
    return this.#groups()[0]!.finished()
  }

  #groups(): ShardGroup[] {
    return shardGroupsOf(this.shards, {
      peers: () => this.membership.peers().filter(({ peer }) => !this.#c.site.isApart(peer)),
    })
  }

  /** Returns the number of unfinished peers that have proven that they take part. Nobody else is waited for. */
  stragglers(): number {
    const { membership, reputation } = this
    return membership.peers().filter(member => isAwaited(member) && reputation.isProven(member.peer)).length
  }

  /** Whether a peer hosts another stage or slice than this one, so that their parameters have nothing in common. */
  hostsOtherStage(peer: PeerId): boolean {
    const [theirs] = this.membership.get(peer)?.shards ?? []
    return theirs !== undefined && splitIndexOf(theirs) !== splitIndexOf(this.shards[0]!.name)
  }

  /** Returns the live peers that have the swarm's parameters. */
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
    // Computed from steps, because `progress.tokens` leaves out what this peer computes on other sites' text.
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

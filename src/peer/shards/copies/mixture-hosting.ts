import type { Trainer } from '../../../compute/trainer/trainer.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { expertName, isExpert, trainedShards } from '../../../core/model/shard-layout.ts'
import type { ParameterHost } from '../../../core/vectors/parameters.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import { handOver, serveKeeping } from '../../transfer/hand-over.ts'
import { ExpertCopies, type ExpertCopiesComponents } from './expert-copies.ts'
import { FeedbackSender } from './feedback-sender.ts'
import { serveCopies } from './serve-copies.ts'
import { serveFeedback } from './serve-feedback.ts'
import { shareExperts } from './share-experts.ts'

interface MixtureHostingComponents extends Omit<ExpertCopiesComponents, 'hosts' | 'peers'> {
  parameters: ParameterHost & Pick<Trainer, 'takeFeedback' | 'applyFeedback'>
  membership: Membership
  /** Returns the number of steps that this peer has finished. */
  step(): number
  /** The experts that this peer trains. */
  trained(): readonly string[]
  /** Trains these experts, and no others, from now on. */
  train(experts: readonly string[]): Promise<void>
}

export interface MixtureHostingInit {
  /** The number of steps between two copies of an expert. */
  copyEvery: number
  /** Whether the gradients of copies go to the peers that train them, just as often. */
  feedback: boolean
  /** The milliseconds after which a silent peer counts as lost. */
  timeout: number
  /** The milliseconds between two checks of who trains what. */
  interval: number
  /** The experts that this peer trains whatever others do. */
  pinned: readonly string[]
}

/**
 * Runs a peer's side of a mixture of experts in which each peer holds all experts and trains some. It renews the copies
 * of the other experts, serves its own, and sees to it that somebody trains each expert.
 */
export class MixtureHosting {
  readonly #c: MixtureHostingComponents
  readonly #init: MixtureHostingInit
  /** The model's experts, in the order in which this peer tries to take them on or to give them up. */
  #all: readonly string[]
  readonly #copies: ExpertCopies
  readonly #feedback: FeedbackSender | undefined
  readonly #over = new AbortController()
  /** For each expert that nobody trains: the clock's time at which this peer noticed that. */
  readonly #silent = new Map<string, number>()
  #sharing: Promise<void> = Promise.resolve()

  constructor(components: MixtureHostingComponents, init: MixtureHostingInit) {
    const { layout, membership } = components
    const experts = layout.shards.filter(({ name }) => isExpert(name))
    this.#c = components
    this.#init = init
    this.#all = experts.map((_, index) => expertName(index))
    const hosts = (expert: string) => membership.hosts(expert)
    const peers = () => membership.peers()
    this.#copies = new ExpertCopies({ ...components, hosts, peers }, init.copyEvery)
    const training = (expert: string) => membership.training(expert)
    const isRecent = (expert: string) => this.#copies.isRecent(expert)
    this.#feedback = init.feedback
      ? new FeedbackSender({ ...components, training, isRecent }, init.copyEvery, this.#over.signal)
      : undefined
  }

  /**
   * Begins to serve and share out experts. Call it once, before this peer trains.
   * @param isBehind whether the peer has just fetched the shards that it trains from the swarm, and lacks the other
   * experts
   */
  async start(isBehind: boolean, signal: AbortSignal): Promise<void> {
    const { step, trained, membership } = this.#c
    this.#follow(isBehind)
    if (isBehind) await this.#fetchAll(signal)
    const madeAt = (expert: string) => (trained().includes(expert) ? step() : this.#copies.madeAt(expert))
    await serveCopies({ ...this.#c, madeAt }, this.#init.copyEvery)
    const isTraining = (peer: string) => membership.get(peer)?.state === 'training'
    if (this.#init.feedback) await serveFeedback({ ...this.#c, isTraining }, this.#init.copyEvery, this.#over.signal)
    await serveKeeping(this.#c, (expert, from, inner) => this.#copies.keep(expert, from, inner))
    this.#sharing = this.#share()
  }

  onStep(step: number): void {
    this.#copies.onStep(step)
    this.#feedback?.onStep(step)
  }

  /**
   * Stops taking on and giving up experts, so that this peer's remain its own until it leaves. Call it after the last
   * step. Never rejects.
   */
  async settle(): Promise<void> {
    this.#over.abort('over')
    await this.#sharing
  }

  /** Returns the step after which this peer's copy of an expert was made; undefined if it has none. */
  madeAt(expert: string): number | undefined {
    return this.#copies.madeAt(expert)
  }

  /** Gets the newest copies of the other experts. Never rejects. */
  async renew(signal: AbortSignal): Promise<void> {
    await this.#copies.renew(signal)
  }

  /** Stops renewing copies, and does what `settle` does. Never rejects. */
  async stop(): Promise<void> {
    this.#copies.stop()
    await this.settle()
  }

  /** Hands the experts that this peer alone trains to one that trains on. Never rejects. */
  async handOver(): Promise<void> {
    const own = this.#c.trained()
    await handOver(
      this.#c,
      this.#c.layout.shards.filter(({ name }) => own.includes(name)).map(shard => [shard]),
      this.#all,
    )
  }

  /**
   * Fetches all experts that this peer does not train, from their hosts or else from any peer: a joiner may not have
   * heard of the hosts yet.
   */
  async #fetchAll(signal: AbortSignal): Promise<void> {
    await this.#copies.renew(signal)
    const own = this.#c.trained()
    for (const expert of this.#all) {
      if (own.includes(expert) || this.#copies.madeAt(expert) !== undefined) continue
      await this.#takeNewest(expert, signal)
    }
  }

  #follow(isBehind = false): void {
    const { trained, step } = this.#c
    const own = trained()
    const others = this.#all.filter(expert => !own.includes(expert))
    this.#copies.follow(others, step(), isBehind)
    this.#feedback?.follow(others, step())
  }

  /** Checks now and then who trains what, and takes on or gives up one expert at a time. Never rejects. */
  async #share(): Promise<void> {
    const { clock, telemetry, layout, trained, train } = this.#c
    const { signal } = this.#over
    while (!signal.aborted) {
      // The sleep fails only when the signal fires, which the next line handles.
      await clock.sleep(this.#init.interval, signal).catch(() => {})
      if (signal.aborted) return
      const now = trained()
      const next = this.#next(now)
      const changed = this.#all.find(expert => now.includes(expert) !== next.includes(expert))
      if (changed === undefined) continue
      const isOrphan = this.#silent.has(changed)
      if (isOrphan) await this.#takeNewest(changed, signal)
      else if (!(await this.#isSent(changed, signal))) {
        // The expert moves to the end of the list. Otherwise one peer that claims it, and does not send it, would hold
        // up all other changes.
        this.#all = [...this.#all.filter(expert => expert !== changed), changed]
        continue
      }
      try {
        await train(next)
        this.#follow()
        const detail = `trains ${trained().join(', ')}${isOrphan ? `; nobody trained ${changed}` : ''}`
        telemetry.record({ type: 'state', state: 'training', detail, shards: trainedShards(layout, next) })
      } catch (error) {
        warn(telemetry, 'experts-not-shared', (error as Error).message)
      }
    }
  }

  /** Returns the experts that this peer should train next, given those that it trains. */
  #next(experts: readonly string[]): readonly string[] {
    const { clock, membership, transport } = this.#c
    const now = clock.now()
    const peers = membership.peers()
    for (const expert of this.#all) {
      // Peers that are still joining count too, since they begin soon.
      const isClaimed = peers.some(({ shards }) => shards.includes(expert))
      if (experts.includes(expert) || (isClaimed && !this.#copies.isOld(expert))) this.#silent.delete(expert)
      else if (!this.#silent.has(expert)) this.#silent.set(expert, now)
    }
    const among = (names: readonly string[]) => this.#all.filter(expert => names.includes(expert))
    const others = peers
      .filter(({ state }) => state === 'training')
      .map(({ peer, shards }) => ({ peer, experts: among(shards) }))
    const orphans = Array.from(this.#silent, ([expert, since]) => ({ expert, silence: now - since }))
    return shareExperts({ peer: transport.id, experts: among(experts) }, others, { ...this.#init, orphans })
  }

  /**
   * Whether the other trainer of an expert really sends it. If not, giving the expert up would be the end of it, and
   * taking it on would begin from an old copy.
   */
  async #isSent(expert: string, signal: AbortSignal): Promise<boolean> {
    if (this.#c.trained().includes(expert)) return await this.#copies.isSent(expert, signal)
    const [host] = this.#c.membership.hosts(expert)
    return host !== undefined && (await this.#copies.keep(expert, host, signal))
  }

  async #takeNewest(expert: string, signal: AbortSignal): Promise<void> {
    const peers = this.#c.membership.peers().map(({ peer }) => peer)
    await this.#copies.findNewest(expert, peers, signal)
  }
}

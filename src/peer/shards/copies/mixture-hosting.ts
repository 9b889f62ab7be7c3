import type { Trainer } from '../../../compute/trainer/trainer.ts'
import { expertName, isExpert, trainedShards } from '../../../core/expert-layout.ts'
import type { ParameterHost } from '../../../core/parameters.ts'
import { warn } from '../../../core/telemetry.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import { handOver, serveKeeping } from '../../starting/joining/hand-over.ts'
import { ExpertCopies, type ExpertCopiesComponents } from './expert-copies.ts'
import { FeedbackSender } from './feedback-sender.ts'
import { serveCopies } from './serve-copies.ts'
import { serveFeedback } from './serve-feedback.ts'
import { shareExperts } from './share-experts.ts'

interface MixtureHostingComponents extends Omit<ExpertCopiesComponents, 'hosts' | 'peers'> {
  parameters: ParameterHost & Pick<Trainer, 'takeFeedback' | 'applyFeedback'>
  membership: Membership
  /** Steps that this peer has finished. */
  step(): number
  /** The experts that this peer trains. */
  trained(): readonly string[]
  /** Trains these experts, and no others, from now on. */
  train(experts: readonly string[]): Promise<void>
}

export interface MixtureHostingInit {
  /** Steps between two copies of an expert. */
  copyEvery: number
  /** Whether the gradients of copies go to the peers that train them, just as often. */
  feedback: boolean
  /** Milliseconds after which a silent peer counts as lost, and between two looks at who trains what. */
  timeout: number
  interval: number
  /** Experts that this peer trains whatever others do. */
  pinned: readonly string[]
}

/** For a model whose peers hold all experts and train some: keeps the copies new, and sees to it that somebody trains each expert. */
export class MixtureHosting {
  readonly #c: MixtureHostingComponents
  readonly #init: MixtureHostingInit
  /** The model's experts, in the order in which this peer tries to take them on or to give them up. */
  #all: readonly string[]
  readonly #copies: ExpertCopies
  readonly #feedback: FeedbackSender | undefined
  readonly #over = new AbortController()
  /** Since when nobody trains an expert, in milliseconds. */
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
   * Before this peer trains.
   * @param isBehind it has just taken what it trains from the swarm, and lacks the other experts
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

  /** After the last step: the experts that this peer has trained remain its own until it leaves. Never rejects. */
  async settle(): Promise<void> {
    this.#over.abort('over')
    await this.#sharing
  }

  /** See `ExpertCopies.madeAt`. */
  madeAt(expert: string): number | undefined {
    return this.#copies.madeAt(expert)
  }

  /** Gets the newest copies of the other experts. Never rejects. */
  async renew(signal: AbortSignal): Promise<void> {
    await this.#copies.renew(signal)
  }

  /** Never rejects. */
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

  /** From the peers that train them, or from any other: a joiner may not have heard yet of those that do. */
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

  /** Looks now and then at who trains what, and changes this peer's part. Never rejects. */
  async #share(): Promise<void> {
    const { clock, telemetry, layout, trained, train } = this.#c
    const { signal } = this.#over
    while (!signal.aborted) {
      await clock.sleep(this.#init.interval, signal).catch(() => {})
      if (signal.aborted) return
      const now = trained()
      const next = this.#next(now)
      const changed = this.#all.find(expert => now.includes(expert) !== next.includes(expert))
      if (changed === undefined) continue
      const isOrphan = this.#silent.has(changed)
      if (isOrphan) await this.#takeNewest(changed, signal)
      else if (!(await this.#isSent(changed, signal))) {
        // Else one peer that claims an expert, and does not send it, would hold up all other changes.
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

  #next(experts: readonly string[]): readonly string[] {
    const { clock, membership, transport } = this.#c
    const now = clock.now()
    const peers = membership.peers()
    for (const expert of this.#all) {
      // Those that are still joining count too: they begin soon.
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
   * Whether the other trainer of an expert really sends it. Else to give it up would be the end of that expert, and to take it on would
   * begin from an old copy.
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

import { type ExchangeOutcome, type Telemetry, warn } from '../../../core/events/telemetry.ts'
import type { Random } from '../../../core/math/random.ts'
import type { Shard } from '../../../core/model/layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { ExchangeRefused, failureOf } from '../../../exchange/failure.ts'
import type { PeerId } from '../../../network/transport.ts'
import { CopyFetcher, type CopyFetcherComponents, type Fetched } from './copy-fetcher.ts'
import type { Version } from './copy-protocol.ts'
import { ExpertSubjects } from './expert-subject.ts'
import { TransferTurns } from './transfer-turns.ts'

export interface ExpertCopiesComponents extends CopyFetcherComponents {
  clock: Clock
  random: Random
  telemetry: Telemetry
  /** Returns the other live peers that train an expert. */
  hosts(expert: string): readonly PeerId[]
  /** Returns the other live peers, and the steps that they say they have finished. */
  peers(): readonly { peer: PeerId; step: number; name?: string | undefined }[]
}

/** What this peer knows about its copy of an expert that others train. */
interface Copy {
  /** The steps that the expert's trainer had finished when the values were made. */
  made: number
  /** The steps that this peer had finished when the values arrived. */
  arrived: number
  /** This peer's step at which the next copy is due. */
  due: number
  followed?: Followed | undefined
}

/** A host whose versions a peer follows. */
interface Followed {
  host: PeerId
  version: Version
  /** The number of attempted renewals since this peer chose the host. */
  renewals: number
}

/**
 * Stands for values of any step. A peer that trains the expert is asked for those, because it may have made fewer steps
 * than the expert's previous host.
 */
const ANY = -1

/** The number of renewal periods for which a copy counts as recent. It allows for one failed renewal. */
const RECENT = 2.5

/** The number of renewal periods after which a copy counts as old. On a slow link, a whole copy takes several. */
const OLD = 24

/**
 * The number of renewals by changes after which a whole copy is fetched from a random host. Otherwise a host that lies,
 * or lags behind the others, would be followed for ever.
 */
const MOST_RENEWALS = 64

/**
 * The largest number of peers that are asked for the newest copy of an expert. The newest of eight copies is on average
 * a ninth of a period old.
 */
const MOST_ASKED = 8

/**
 * Renews this peer's copies of the experts that other peers train, in a mixture of experts. Training never waits for
 * that: the values change between two steps, and when nobody answers, the old copy stays.
 */
export class ExpertCopies {
  readonly #c: ExpertCopiesComponents
  readonly #every: number
  readonly #experts: ExpertSubjects
  readonly #copies = new Map<string, Copy>()
  readonly #turns: TransferTurns
  readonly #stopped = new AbortController()
  readonly #fetcher: CopyFetcher
  #step = 0
  #working = false

  /** @param every the renewal period: the number of steps between two copies of an expert */
  constructor(components: ExpertCopiesComponents, every: number) {
    this.#c = components
    this.#every = every
    this.#experts = new ExpertSubjects(components)
    this.#turns = new TransferTurns(components.clock, this.#experts.longest)
    this.#fetcher = new CopyFetcher(components)
  }

  /**
   * Sets which experts to renew from now on.
   * @param step the step that this peer has finished, after which its present values were made
   * @param isBehind whether the present values are not the swarm's, so that copies are due at once
   */
  follow(experts: readonly string[], step: number, isBehind = false): void {
    this.#step = step
    for (const name of this.#copies.keys()) if (!experts.includes(name)) this.#copies.delete(name)
    for (const [i, name] of experts.entries()) {
      // The renewals are spread evenly over the period, so that the bandwidth stays steady.
      const due = isBehind ? step : step + Math.ceil((this.#every * (i + 1)) / experts.length)
      if (!this.#copies.has(name)) this.#copies.set(name, { made: isBehind ? ANY : step, arrived: step, due })
    }
  }

  /**
   * Returns the step after which the copy was made; undefined if this peer does not follow the expert, or has no copy
   * yet.
   */
  madeAt(expert: string): number | undefined {
    const made = this.#copies.get(expert)?.made
    return made === ANY ? undefined : made
  }

  /** Whether nobody has sent this expert for several periods, although it was due. */
  isOld(expert: string): boolean {
    return this.#age(expert) >= OLD * this.#every
  }

  /** Whether the copy is new enough for its gradients to be of use to the expert. */
  isRecent(expert: string): boolean {
    return this.madeAt(expert) !== undefined && this.#age(expert) <= RECENT * this.#every
  }

  /** Starts the renewals that are due, and returns at once. */
  onStep(step: number): void {
    this.#step = step
    const due = [...this.#copies].filter(([, copy]) => copy.due <= step).map(([name]) => name)
    if (this.#working || due.length === 0) return
    this.#working = true
    void this.#renewDue(due).finally(() => {
      this.#working = false
    })
  }

  /** Gets the newest values of all experts that this peer follows, each from one of its hosts. Never rejects. */
  async renew(signal: AbortSignal): Promise<void> {
    for (const expert of [...this.#copies.keys()]) {
      const host = this.#anyHost(expert)
      if (host !== undefined && !signal.aborted) await this.#takeNewest(host, expert, ANY, signal)
    }
  }

  /** Looks for newer values of an expert among the copies of some peers. Never rejects. */
  async findNewest(expert: string, peers: readonly PeerId[], signal: AbortSignal): Promise<void> {
    for (const peer of this.#c.random.shuffle([...peers]).slice(0, MOST_ASKED)) {
      if (signal.aborted) return
      await this.#takeNewest(peer, expert, this.madeAt(expert) ?? ANY, signal)
    }
  }

  /**
   * Renews an expert from its only host, which is about to give it up. Never rejects.
   * @returns false if that failed, or if this or a third peer trains the expert. Without that condition, anybody could
   * replace the copy and put off its renewal.
   */
  async keep(expert: string, from: PeerId, signal: AbortSignal): Promise<boolean> {
    if (!this.#copies.has(expert) || this.#c.hosts(expert).some(host => host !== from)) return false
    return await this.#takeNewest(from, expert, ANY, signal)
  }

  /** Whether another peer really sends an expert, as those that claim to train it should. Never rejects. */
  async isSent(expert: string, signal: AbortSignal): Promise<boolean> {
    const { shard } = this.#experts.named(expert)
    for (const host of this.#c.hosts(expert).slice(0, MOST_ASKED)) {
      const isSent = await this.#inTurn(host, shard, signal, inner =>
        this.#fetcher.fetch(host, shard, { type: 'ask', after: ANY }, inner),
      ).then(
        () => true,
        // A failure only means that this host does not send the expert, so the next one is asked.
        () => false,
      )
      if (isSent) return true
    }
    return false
  }

  /** Cancels the transfers under way, and all later ones. */
  stop(): void {
    this.#stopped.abort('stopped')
  }

  async #renewDue(experts: readonly string[]): Promise<void> {
    for (const expert of experts) {
      const copy = this.#copies.get(expert)
      if (!copy || copy.due > this.#step || this.#stopped.signal.aborted) continue
      const { followed } = copy
      const stays = followed && followed.renewals < MOST_RENEWALS && this.#bestHosts(expert).includes(followed.host)
      const host = stays ? followed.host : this.#anyHost(expert)
      if (host === undefined) continue
      const held = stays ? { ...followed, renewals: followed.renewals + 1 } : undefined
      const outcome = await this.#transfer(host, expert, this.#stopped.signal, async (shard, signal) => {
        // A transfer that had its turn before may have brought newer values.
        if (this.#copies.get(expert) !== copy) throw new ExchangeRefused('cancelled')
        await this.#takeVersion(host, shard, held, signal)
      })
      if (outcome === 'ok') continue
      copy.due = this.#step + this.#every
      copy.followed = outcome === 'busy' ? held : undefined
      this.#warnIfOld(expert, host)
    }
  }

  /** Returns a random host of the expert; undefined if nobody trains it. */
  #anyHost(expert: string): PeerId | undefined {
    const hosts = this.#bestHosts(expert)
    return hosts[this.#c.random.integer(Math.max(1, hosts.length))]
  }

  /** Returns the expert's hosts that are not barred for failed transfers, or all of them if all are barred. */
  #bestHosts(expert: string): readonly PeerId[] {
    const hosts = this.#c.hosts(expert)
    const allowed = hosts.filter(host => !this.#turns.isBarred(host))
    return allowed.length > 0 ? allowed : hosts
  }

  async #takeVersion(host: PeerId, shard: Shard, held: Followed | undefined, signal: AbortSignal): Promise<void> {
    const fetched = await this.#fetcher.fetch(host, shard, { type: 'follow', has: held?.version }, signal)
    const { published } = fetched
    const followed = published && { host, renewals: held?.renewals ?? 0, version: published.version }
    // The next renewal waits until the host has its next version, but within limits: its steps may be faster or slower.
    const wait = Math.min(this.#every, Math.max(Math.ceil(this.#every / 4), published?.wait ?? this.#every))
    await this.#apply(host, shard, fetched, { wait, followed })
  }

  /**
   * Fetches and applies a peer's newest values of an expert, and returns whether that worked.
   * @param after the values must have been made after this step, or `ANY`
   */
  async #takeNewest(peer: PeerId, expert: string, after: number, signal: AbortSignal): Promise<boolean> {
    const outcome = await this.#transfer(peer, expert, signal, async (shard, inner) => {
      const fetched = await this.#fetcher.fetch(peer, shard, { type: 'ask', after }, inner)
      await this.#apply(peer, shard, fetched, { wait: this.#every })
    })
    return outcome === 'ok'
  }

  /** Runs a transfer in its turn, and records it. Never rejects. */
  async #transfer(
    peer: PeerId,
    expert: string,
    signal: AbortSignal,
    task: (shard: Shard, signal: AbortSignal) => Promise<void>,
  ): Promise<ExchangeOutcome> {
    const { clock, telemetry } = this.#c
    const { shard } = this.#experts.named(expert)
    const [begun, age] = [clock.now(), this.#age(expert)]
    const outcome = await this.#inTurn(peer, shard, signal, inner => task(shard, inner)).then(
      () => 'ok' as const,
      failureOf,
    )
    if (outcome !== 'ok' && (signal.aborted || this.#stopped.signal.aborted)) return 'cancelled'
    telemetry.record({ type: 'copy', shard: expert, partner: peer, outcome, age, ms: clock.now() - begun })
    return outcome
  }

  /** Puts a peer's values of an expert in place of this peer's. The next renewal is due `wait` steps later. */
  async #apply(
    peer: PeerId,
    { name, offset }: Shard,
    { delta, step }: Fetched,
    { wait, followed }: { wait: number; followed?: Followed | undefined },
  ): Promise<void> {
    if (!this.#copies.has(name)) throw new ExchangeRefused('cancelled') // this peer trains it by now
    await this.#c.parameters.apply(offset, delta, 1)
    const made = Math.min(step, this.#latestStep(peer))
    if (this.#copies.has(name)) this.#copies.set(name, { made, arrived: this.#step, due: this.#step + wait, followed })
  }

  /**
   * Returns the most steps that anybody but the sender has finished, which caps the step that the sender claims. A copy
   * with a far later step would make all other copies look old for as long as the run lasts.
   */
  #latestStep(sender: PeerId): number {
    const others = this.#c.peers().filter(({ peer }) => peer !== sender)
    return Math.max(this.#step, ...others.map(({ step }) => step))
  }

  #inTurn<T>(peer: PeerId, shard: Shard, signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#turns.run(peer, shard, AbortSignal.any([signal, this.#stopped.signal]), task)
  }

  /** Returns the number of steps for which the present copy has been used. */
  #age(expert: string): number {
    return this.#step - (this.#copies.get(expert)?.arrived ?? this.#step)
  }

  #warnIfOld(expert: string, host: PeerId): void {
    if (!this.isOld(expert)) return
    const name = this.#c.peers().find(({ peer }) => peer === host)?.name ?? host
    const message = `The copy of ${expert} is ${this.#age(expert)} steps old: ${name} claims to train it, but sends no new one`
    warn(this.#c.telemetry, 'copy-old', message)
  }
}

import type { Clock } from '../../../core/clock.ts'
import type { Shard } from '../../../core/layout.ts'
import type { Random } from '../../../core/random.ts'
import { type ExchangeOutcome, type Telemetry, warn } from '../../../core/telemetry.ts'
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
  /** Live peers, this one not among them, that train an expert. */
  hosts(expert: string): readonly PeerId[]
  /** Live peers, this one not among them, and the steps that they say they have finished. */
  peers(): readonly { peer: PeerId; step: number; name?: string | undefined }[]
}

/** A peer's values of an expert that others train. */
interface Copy {
  /** Steps that their trainer had finished. */
  made: number
  /** Steps that this peer had finished when they arrived. */
  arrived: number
  /** This peer's step from which on the next copy is due. */
  due: number
  followed?: Followed | undefined
}

/** A host whose versions a peer follows. */
interface Followed {
  host: PeerId
  version: Version
  /** Attempts since this peer chose the host. */
  renewals: number
}

/** The age to ask for at a peer that trains the expert: it may have made fewer steps than the one before it. */
const ANY = -1

/** Periods for which a copy counts as recent: one renewal may fail. */
const RECENT = 2.5

/** Periods after which a copy counts as old: on a slow link a whole one takes several. */
const OLD = 24

/** Renewals by changes until a whole copy comes from any host. Else one that lies, or lags behind the others, would be followed for ever. */
const MOST_RENEWALS = 64

/** Peers that are asked for the newest copy of an expert, at most: with eight of them one is on average a ninth of a period old. */
const MOST_ASKED = 8

/**
 * Renews the experts that a peer holds without training them. Training never waits: the values change between two steps, and when
 * nobody answers, the old copy stays.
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

  /** @param every steps between two copies */
  constructor(components: ExpertCopiesComponents, every: number) {
    this.#c = components
    this.#every = every
    this.#experts = new ExpertSubjects(components)
    this.#turns = new TransferTurns(components.clock, this.#experts.longest)
    this.#fetcher = new CopyFetcher(components)
  }

  /**
   * Which experts to renew from now on.
   * @param step that this peer has finished, after which its present values were made
   * @param isBehind the present values are not the swarm's, and are due at once
   */
  follow(experts: readonly string[], step: number, isBehind = false): void {
    this.#step = step
    for (const name of this.#copies.keys()) if (!experts.includes(name)) this.#copies.delete(name)
    for (const [i, name] of experts.entries()) {
      // Spread evenly, which keeps the bandwidth steady.
      const due = isBehind ? step : step + Math.ceil((this.#every * (i + 1)) / experts.length)
      if (!this.#copies.has(name)) this.#copies.set(name, { made: isBehind ? ANY : step, arrived: step, due })
    }
  }

  /** Steps after which the copy was made; undefined for an expert that this peer does not follow, or has no copy of yet. */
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

  /** Starts what is due and returns at once. */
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
   * @returns false if that failed, or if this or another peer trains it: else anybody could replace the copy, and put its renewal off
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
        () => false,
      )
      if (isSent) return true
    }
    return false
  }

  /** Cuts short what is under way. */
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

  /** Undefined if nobody trains the expert. */
  #anyHost(expert: string): PeerId | undefined {
    const hosts = this.#bestHosts(expert)
    return hosts[this.#c.random.integer(Math.max(1, hosts.length))]
  }

  /** Those that are not barred, if there are any. */
  #bestHosts(expert: string): readonly PeerId[] {
    const hosts = this.#c.hosts(expert)
    const allowed = hosts.filter(host => !this.#turns.isBarred(host))
    return allowed.length > 0 ? allowed : hosts
  }

  async #takeVersion(host: PeerId, shard: Shard, held: Followed | undefined, signal: AbortSignal): Promise<void> {
    const fetched = await this.#fetcher.fetch(host, shard, { type: 'follow', has: held?.version }, signal)
    const { published } = fetched
    const followed = published && { host, renewals: held?.renewals ?? 0, version: published.version }
    // Until the host has its next version, within limits: its steps may be faster or slower.
    const wait = Math.min(this.#every, Math.max(Math.ceil(this.#every / 4), published?.wait ?? this.#every))
    await this.#apply(host, shard, fetched, { wait, followed })
  }

  /** @param after see copy-protocol.ts */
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

  /** Puts a peer's values in place of this one's. @param next `wait` is the steps until they are due again */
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
   * The most steps that anybody but this sender has finished: a copy made later than that would make all others look old, for as long as
   * the run lasts.
   */
  #latestStep(sender: PeerId): number {
    const others = this.#c.peers().filter(({ peer }) => peer !== sender)
    return Math.max(this.#step, ...others.map(({ step }) => step))
  }

  #inTurn<T>(peer: PeerId, shard: Shard, signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#turns.run(peer, shard, AbortSignal.any([signal, this.#stopped.signal]), task)
  }

  /** Steps for which the present values have been used. */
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

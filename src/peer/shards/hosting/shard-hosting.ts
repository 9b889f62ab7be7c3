import { mean } from 'd3-array'
import type { PeerTrainer } from '../../../compute/trainer/trainer.ts'
import type { Telemetry } from '../../../core/events/telemetry.ts'
import { median } from '../../../core/math/median.ts'
import type { Random } from '../../../core/math/random.ts'
import { remember } from '../../../core/math/remember.ts'
import type { Reputation } from '../../../core/mesh/reputation.ts'
import { splitIndexOf, splitShardNames } from '../../../core/model/shard-layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { AwaitedHosts } from '../../../exchange/calls/awaited-hosts.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import type { Member } from '../../../network/membership/membership-view.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { stageSettings } from '../../../run/specification/stage-settings.ts'
import type { SiteReport } from '../../member/site-report.ts'
import { connectShard, type ShardCalls } from './shard-calls.ts'
import type { ShardVersions } from './shard-versions.ts'
import { starvedShard } from './starved-shard.ts'

/** What a stage or slice asks of the rest of its peer. */
export interface ShardSite {
  /** Returns this site's weight, relative to that of the median site. */
  weight(): number
  /** Whether a site is away that may still come back in time. */
  awaitsSite(): boolean
  /** Returns a site's latest report of its progress, which is newer than its heartbeat. */
  progressOf(peer: PeerId): SiteReport['progress']
}

interface ShardHostingComponents {
  site?: ShardSite
  transport: Transport
  clock: Clock
  telemetry: Telemetry
  reputation: Reputation
  membership: Membership
  trainer: PeerTrainer
  run: string
  specification?: Parameters<typeof stageSettings>[0]
  parts?: Pick<ShardVersions, 'known' | 'isAvailable'> | undefined
  nameOf?(peer: PeerId): string
}

/**
 * Runs a peer's pipeline stage or tensor slice: connects it with the hosts of the others, and notices when the peer
 * should move to another. Only the first stage or slice reads data, so its hosts are called *peers with text*. The
 * later ones serve those, and take the run's progress and its end from them.
 */
export class ShardHosting {
  readonly #c: ShardHostingComponents
  readonly #calls: ShardCalls
  /** The names of all stages or slices, by index. */
  readonly #names: readonly string[]
  /** Whether a peer with text has finished the run. */
  #sawEnd = false
  #hasHeardAll = false
  readonly #stopping: AbortController
  readonly #moving = new AbortController()
  #movesTo: number | undefined

  /** Connects the trainer's stage or slice. Returns undefined for a model that has neither. */
  static of(components: ShardHostingComponents): ShardHosting | undefined {
    const { membership } = components
    const hosts = (shard: string) => membership.hosts(shard)
    const stopping = new AbortController()
    const telemetry = reportingCalls(components)
    const calls = connectShard({
      ...components,
      ...stageSettings(components.specification ?? {}),
      weight: components.site?.weight,
      telemetry,
      hosts,
      hadHost: hadHost(components),
      stopping: stopping.signal,
    })
    return calls && new ShardHosting(components, calls, stopping)
  }

  private constructor(components: ShardHostingComponents, calls: ShardCalls, stopping: AbortController) {
    const { kind, part } = calls
    this.#c = components
    this.#calls = calls
    this.#stopping = stopping
    this.#names = splitShardNames({ kind, count: part.count })
  }

  /**
   * Whether this peer hosts the first stage or slice, which trains on its own text. The others train on what they get.
   */
  get hasText(): boolean {
    return this.#calls.part.index === 0
  }

  /** Begins to answer other peers' calls. */
  async start(): Promise<void> {
    await this.#calls.server.start()
  }

  /** Records the last calls, which have not been reported yet. Call it when the peer stops. */
  stop(): void {
    this.#stopping.abort('stopped')
  }

  /** Resolves when all stages or slices after the first have a host, or this peer is to host one of them itself. */
  async awaitHosts(signal: AbortSignal): Promise<void> {
    if (!this.hasText) return
    await this.#calls.caller.awaitHosts(AbortSignal.any([signal, this.moving])).catch((error: unknown) => {
      if (!this.moving.aborted) throw error
    })
  }

  /** Fires when this peer is to host another stage or slice, whose index is `movesTo`. */
  get moving(): AbortSignal {
    return this.#moving.signal
  }

  get movesTo(): number | undefined {
    return this.#movesTo
  }

  /**
   * Checks now and then whether another stage or slice needs this peer more, and if so fires `moving`. Each host of a
   * crowded one moves with the same chance, so that on average one of them moves at a time.
   * @param accepts whether this peer has room for a stage or slice
   * @param heartbeat the seconds between two heartbeats
   */
  async watchOthers(
    accepts: (part: number) => boolean,
    random: Random,
    heartbeat: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, membership, telemetry } = this.#c
    const own = this.#calls.part.index
    const names = this.#names
    const isOpen = (name: string): boolean =>
      membership.hosts(name).length > 0 || this.#c.parts?.isAvailable(name) !== false
    const isJoined = (name: string): boolean =>
      membership.peers().some(({ state, shards }) => state === 'joining' && shards.includes(name))
    let deferrals = 0
    while (this.#movesTo === undefined) {
      await clock.sleep(MOVE_HEARTBEATS * heartbeat * 1000, signal)
      const hosts = names.map((name, part) =>
        accepts(part) && (part === own || isOpen(name)) ? membership.hosts(name).length : Infinity,
      )
      hosts[own]!++
      const part = starvedShard(hosts, own)
      if (part === undefined) deferrals = 0
      else if (isJoined(names[part]!) && deferrals++ < MOST_DEFERRALS) continue
      if (part === undefined || random.next() * hosts[own]! >= 1) continue
      const detail = `moving from ${names[own]} (${hosts[own]} hosts) to ${names[part]} (${hosts[part]} hosts)`
      telemetry.record({ type: 'state', state: 'stopping', detail })
      this.#movesTo = part
      this.#moving.abort(detail)
    }
  }

  /**
   * Tells the user when no peer with text is left, as this peer then has nothing to do.
   * @param timeout the seconds in which this peer should have heard of one
   */
  async watchText(timeout: number, signal: AbortSignal): Promise<void> {
    if (this.hasText) return
    const { clock, membership } = this.#c
    const name = this.#names[0]!
    const awaited = new AwaitedHosts(
      { ...this.#c, hadHost: hadHost(this.#c), hosts: () => membership.hosts(name) },
      new Map([[0, name]]),
    )
    await clock.sleep(timeout * 1000, signal)
    while (!this.isOver()) {
      await awaited.complete(signal)
      await clock.sleep(LOOK_MS, signal)
    }
  }

  /**
   * The step of the peers with text, which the learning rate follows. It is their median, since one may claim anything.
   */
  get step(): number {
    const trained = this.#textPeers().filter(({ state }) => state !== 'joining')
    return median(trained.map(({ peer, step }) => Math.max(step, this.#c.site?.progressOf(peer)?.step ?? 0)))
  }

  /**
   * Resolves when every member has had time to be heard. Until then `isOver` is false, or one member that has finished
   * would pass for all.
   * @param heartbeat the seconds between two heartbeats
   */
  async hearMembers(heartbeat: number, signal: AbortSignal): Promise<void> {
    await this.#c.clock.sleep(HEARD_HEARTBEATS * heartbeat * 1000, signal)
    this.#hasHeardAll = true
  }

  /** Whether all peers with text have finished the run, and none is expected back. */
  isOver(): boolean {
    const peers = this.#textPeers()
    // Under `sparse`, a site lingers only after its last updates have left. This peer sends its own meanwhile.
    const isThrough = ({ peer, state }: Member): boolean =>
      state === 'lingering' || (state === 'training' && this.#c.site?.progressOf(peer)?.done === 1)
    this.#sawEnd ||= peers.some(isThrough)
    return this.#hasHeardAll && this.#sawEnd && peers.every(isThrough) && !this.#c.site?.awaitsSite()
  }

  /**
   * Goes on serving until no peer with text is left, or none has called for `ms`. Their last evaluation needs the whole
   * model, and takes long on a slow link.
   */
  async serveOut(ms: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    let end = clock.now() + ms
    while (!this.hasText && this.#textPeers().length > 0 && clock.now() < end) {
      await clock.sleep(LOOK_MS, signal)
      if (this.#calls.server.isBusy) end = clock.now() + ms
    }
  }

  #textPeers(): Member[] {
    return this.#c.membership.peers().filter(({ shards }) => shards.includes(this.#names[0]!))
  }
}

/** The number of heartbeats between two checks of whether to move: enough for another peer that moves to arrive. */
const MOVE_HEARTBEATS = 30

/** The number of such checks in which a peer leaves a stage or slice to a member that is joining to host it. */
const MOST_DEFERRALS = 10

const HEARD_HEARTBEATS = 2

/** The number of hosts that a site remembers having named in its audit log. It names a forgotten one again. */
const MOST_NAMED = 1024

/** The milliseconds between two checks of who is left. */
const LOOK_MS = 250

const hadHost =
  ({ parts }: ShardHostingComponents) =>
  (name: string): boolean =>
    Boolean(parts?.known(name).steps)

/**
 * Returns telemetry that also reports this peer's calls to observers. At the first stage it adds the later hosts, which
 * the site may never call itself, for its audit log.
 */
function reportingCalls({ membership, telemetry, trainer }: ShardHostingComponents): Telemetry {
  const named = new Map<PeerId, true>()
  const newHosts = (): PeerId[] =>
    membership.peers().flatMap(({ peer, shards }) => (splitIndexOf(shards[0] ?? '') && !named.has(peer) ? [peer] : []))
  return {
    record: event => {
      if (event.type !== 'calls' || event.role !== 'initiator') return telemetry.record(event)
      const laterHosts = trainer.stage?.index === 0 ? newHosts() : []
      for (const peer of laterHosts) remember(named, peer, true, MOST_NAMED)
      telemetry.record(laterHosts.length > 0 ? { ...event, laterHosts } : event)
      const { partner, shard, ms, failed, bytesSent, bytesReceived } = event
      membership.reportCalls({ partner, shard, ok: ms.length, ms: mean(ms) ?? 0, failed, bytesSent, bytesReceived })
    },
  }
}

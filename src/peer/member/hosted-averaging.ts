import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { discard } from '../../core/debug-log.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { ALL_PEERS, type Telemetry, type TelemetryEvent, warn } from '../../core/events/telemetry.ts'
import type { ProcessorTime } from '../../core/machine/processor-time.ts'
import type { Random } from '../../core/math/random.ts'
import type { Reputation } from '../../core/mesh/reputation.ts'
import type { Shard } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable, settledDeadline } from '../../core/time/deadline.ts'
import { type ReusedVectors, reusedVectors } from '../../core/vectors/reused-vectors.ts'
import { RefusedPartners } from '../../exchange/aggregation/refused-partners.ts'
import type { Averager, AveragerComponents, AveragerFactory } from '../../exchange/averager.ts'
import { deriveTransport } from '../../network/derived-transport.ts'
import type { Membership } from '../../network/membership/membership.ts'
import { sameItems } from '../../network/membership/status.ts'
import { withReplaceableHandlers } from '../../network/replaceable-handlers.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { withPaths } from './with-paths.ts'

/** What averaging asks of the rest of its site. None of it is called before the site joins. */
export interface AveragingSite
  extends Pick<
    AveragerComponents,
    'contribution' | 'onWait' | 'onTransfer' | 'stragglers' | 'isHeld' | 'isAlike' | 'checksum' | 'onOtherModel'
  > {
  /** Returns a peer's name, for warnings. */
  nameOf(peer: PeerId): string
  /** Whether a peer is known to hold an older or newer model. */
  isApart(peer: PeerId): boolean
  /** Whether a peer may average with this site: the opposite of `isApart`, after asking the peer if need be. */
  admits(peer: PeerId): Promise<boolean>
  /** Called when a partner's values have entered the model. */
  onReceived(partner: PeerId, staleness: number): void
  /** Called after each successful exchange, in either role. */
  onExchanged(exchange: { shard: string; staleness: number; ms: number }): void
}

interface HostedAveragingComponents extends Pick<AveragerComponents, 'lastStep'> {
  site: AveragingSite
  transport: Transport
  trainer: PeerTrainer
  clock: Clock
  /** See `SwarmMemberComponents`. */
  processorTime?: (() => ProcessorTime) | undefined
  random: Random
  telemetry: Telemetry
  membership: Membership
  reputation: Reputation
}

interface HostedAveragingInit {
  /** The run's id. */
  run: string
  /** Creates each averager. */
  factory: AveragerFactory
  /** The region that this peer is in. */
  region: string | undefined
  /** The milliseconds that an exchange under way may still take when averaging stops. */
  lastExchangeMs: number
}

/** The number of exchanges whose distances are remembered. */
const RECENT = 32

/**
 * Owns the averager of the shards that this peer hosts, and replaces it when those change. It also stops the averager
 * from reaching peers that hold another version of the model.
 */
export class HostedAveraging {
  averager: Averager
  readonly refused: RefusedPartners
  readonly #c: HostedAveragingComponents
  readonly #init: HostedAveragingInit
  readonly #transport: Transport
  readonly #vectors: ReusedVectors
  /** The distances to the partners of the latest exchanges, each times the weight that the partner was given. */
  readonly distances: number[] = []
  /**
   * A decaying mean of the weights of recent exchanges. It is low when the defence against Byzantine peers holds this
   * peer apart from everybody.
   */
  acceptance = 1
  #count = 0

  constructor(components: HostedAveragingComponents, init: HostedAveragingInit, shards: readonly Shard[]) {
    this.#c = components
    this.#init = init
    this.#transport = withReplaceableHandlers(this.#gated(components.transport))
    this.#vectors = reusedVectors(components.trainer)
    this.refused = new RefusedPartners(components.telemetry, components.site.nameOf)
    this.averager = this.#create(shards)
  }

  /** Stops the averager, and starts to average these shards instead. */
  async replace(shards: readonly Shard[]): Promise<void> {
    await this.stop()
    this.acceptance = 1
    const { shared, hosts } = this.averager
    const names = shards.map(({ name }) => name)
    if (!shared || !sameItems(hosts, names)) this.averager = this.#create(shards)
    await this.averager.start()
  }

  /**
   * Waits until slower members can complete the last averaging round (see `Barriers.drain`). Without a signal, the wait
   * is as short as that of `stop`.
   */
  async drain(signal?: AbortSignal): Promise<void> {
    const { barriers } = this.averager
    if (!barriers?.drain) return
    if (signal) return await barriers.drain(signal)
    await settledDeadline(this.#c.clock, this.#init.lastExchangeMs, 'the last round', undefined, deadline =>
      this.drain(deadline),
    ).catch(discard('waiting for slower members'))
  }

  /** Lets the exchange under way end. Nothing but the trainer's owner changes the parameters afterwards. Never rejects. */
  async stop(): Promise<void> {
    const { clock, telemetry } = this.#c
    await settledDeadline(clock, this.#init.lastExchangeMs, 'the exchange under way', undefined, deadline =>
      this.averager.stop(deadline),
    ).catch(error => {
      if (!isErrorCode(error, 'TIMED_OUT')) warn(telemetry, 'exchange-cut-short', error)
    })
    if (!this.averager.shared) this.#vectors.release()
  }

  /** Whether the averager by itself gives all its hosts the same values, which then need no final mean. */
  get endsWithOneModel(): boolean {
    return this.averager.shared !== undefined
  }

  /** Whether updates that a site made while it was away have yet to arrive; undefined if the averager has no backlog. */
  lacksBacklogOf(peer: PeerId): boolean | undefined {
    const { shared } = this.averager
    return shared && (shared.lacksBacklogOf?.(peer) ?? false)
  }

  /** Wraps a transport, so that it neither opens nor answers streams with a peer that holds another model version. */
  #gated(transport: Transport): Transport {
    const admit = async (peer: PeerId, signal: AbortSignal): Promise<void> => {
      if (!(await abortable(this.#c.site.admits(peer), signal)))
        throw new MurmurError({ code: 'CHANNEL_BROKEN', message: `Peer ${peer} holds another version of the model` })
    }
    return deriveTransport(transport, {
      open: (peer, protocol, signal, bytes) =>
        admit(peer, signal).then(() => transport.open(peer, protocol, signal, bytes)),
      handle: (protocol, handler) =>
        transport.handle(protocol, (channel, signal) =>
          admit(channel.peer, signal).then(() => handler(channel, signal)),
        ),
    })
  }

  /**
   * Filters out the peers with another version of the model. If there are none, it returns the very same list, since
   * averagers notice a change by the list's identity.
   */
  #level(peers: readonly PeerId[]): readonly PeerId[] {
    const { isApart } = this.#c.site
    return !this.averager?.shared && peers.some(isApart) ? peers.filter(peer => !isApart(peer)) : peers
  }

  #create(shards: readonly Shard[]): Averager {
    const { membership, reputation, clock, processorTime } = this.#c
    const { run, factory, region } = this.#init
    const transport = this.#transport
    const random = this.#c.random.fork('averaging')
    const count = this.#count++
    const { contribution, stragglers, onWait, onTransfer, isAlike, isHeld, checksum, onOtherModel } = this.#c.site
    return factory({
      ...{ contribution, stragglers, onWait, onTransfer, isAlike, isHeld, checksum, onOtherModel },
      transport,
      parameters: this.#vectors.parameters,
      shards,
      tensors: this.#c.trainer.layout.tensors,
      joining: () => membership.peers().some(peer => peer.state === 'joining' && peer.shards.includes(shards[0]!.name)),
      run,
      partners: shard => this.#level(membership.hosts(shard)),
      training: shard => this.#level(membership.training(shard)),
      shardsOf: peer => membership.get(peer)?.shards ?? [],
      regionOf: peer => (peer === transport.id ? region : membership.get(peer)?.region),
      progress: peer => membership.get(peer)?.step ?? 0,
      recheck: peers => membership.recheck(peers),
      reputation,
      lastStep: this.#c.lastStep,
      clock,
      processorTime,
      random: count === 0 ? random : random.fork(count), // exchanges must not repeat the ids of former ones
      telemetry: withPaths({ record: event => this.#onEvent(event) }, transport),
    })
  }

  /**
   * Records an event of the averager, and tells the site of exchanges. Those that this peer began also go to observers.
   */
  #onEvent(event: TelemetryEvent): void {
    this.#c.telemetry.record(event)
    if (event.type !== 'exchange' || event.partner === ALL_PEERS) return
    if (event.outcome === 'ok') this.#c.site.onExchanged(event)
    if (event.outcome === 'ok' && (event.role === 'responder' || !this.averager.shared))
      this.#c.site.onReceived(event.partner, event.staleness)
    if (event.outcome === 'ok' && this.distances.push(event.weight * event.distance) > RECENT) this.distances.shift()
    if (event.outcome === 'ok' || event.outcome === 'too-far') this.acceptance += (event.weight - this.acceptance) / 4
    // Averaging rounds, which name no shard, are not counted: they fail for all members, whoever is to blame.
    if (this.averager.shared || this.averager.hosts.includes(event.shard)) this.refused.note(event)
    if (event.role !== 'initiator') return
    const { id, partner, shard, outcome, ms, staleness, distance, bytesSent, bytesReceived } = event
    const exchange = {
      id,
      path: event.path,
      partner,
      shard,
      outcome,
      ms,
      staleness,
      distance,
      bytesSent,
      bytesReceived,
    }
    this.#c.membership.reportExchange(exchange)
  }
}

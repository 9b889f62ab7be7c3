import { discard } from '../../core/debug-log.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { PeerId, TopicValidator, Transport } from '../transport.ts'
import { statusTopic } from './membership.ts'
import { MembershipView } from './membership-view.ts'
import { decodeStatus, type Status } from './status.ts'

export interface StatusObserverInit {
  /** The run's id, which names the topic. */
  run: string
  /** The largest number of peers that are tracked. Must be >= 1. @default 4096 */
  maxPeers?: number
  /** Called with every status that is newer than its peer's last. Must return at once and never throw. */
  onStatus(peer: PeerId, status: Status): void
}

/** Milliseconds after which a silent peer's place is free for another. */
const FORGOTTEN_MS = 600_000

/** Receives a run's statuses and relays them, but publishes none: the swarm does not count it as a peer. */
export class StatusObserver {
  readonly #transport: Transport
  readonly #clock: Clock
  readonly #init: StatusObserverInit
  readonly #view: MembershipView
  readonly #dropped: Record<string, number> = {}
  #running = false

  constructor({ transport, clock }: { transport: Transport; clock: Clock }, init: StatusObserverInit) {
    this.#transport = transport
    this.#clock = clock
    this.#init = init
    const maxPeers = init.maxPeers ?? 4096
    this.#view = new MembershipView({ timeoutMs: FORGOTTEN_MS, graceMs: FORGOTTEN_MS, maxPeers })
  }

  /** Subscribes to the statuses. Call it after the transport has started. */
  async start(signal: AbortSignal): Promise<void> {
    this.#running = true
    await abortable(this.#transport.subscribe(statusTopic(this.#init.run), this.#receive), signal)
  }

  stop(): void {
    this.#running = false
  }

  /** The number of statuses that were not taken, by reason. */
  dropped(): Readonly<Record<string, number>> {
    return { ...this.#dropped }
  }

  readonly #receive: TopicValidator = (from, data) => {
    if (!this.#running || from === this.#transport.id) return 'ignore'
    const status = decodeStatus(data)
    if (typeof status === 'string') {
      this.#drop(status)
      return status === 'version' ? 'ignore' : 'reject'
    }
    const now = this.#clock.now()
    for (let peer = this.#view.expireOne(now); peer; peer = this.#view.expireOne(now));
    const effect = this.#view.receive(from, status, now)
    if (effect === 'stale' || effect === 'full') this.#drop(effect)
    if (effect === 'stale') return 'ignore'
    if (effect !== 'full') this.#init.onStatus(from, status)
    if (effect === 'joined') this.#transport.learn(from, status.addresses).catch(discard('learning addresses'))
    return 'accept'
  }

  #drop(reason: string): void {
    this.#dropped[reason] = (this.#dropped[reason] ?? 0) + 1
  }
}

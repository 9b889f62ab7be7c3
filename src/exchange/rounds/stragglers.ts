import type { PeerId } from '../../network/transport.ts'
import type { StragglerPolicy } from '../averager.ts'

/**
 * Over all averaging rounds, a member is awaited for at most this many times the patience, plus this many times this
 * peer's own computing.
 */
const IN_ALL = { patiences: 3, computing: 100 }

/**
 * The wait after which the awaited members are named. Members that wait announce their round after two seconds, and
 * until that has arrived, a ring cannot tell whom it waits for.
 */
const KNOWN_AFTER_MS = 4000

/**
 * Decides how long an averaging round waits for live members that have not reached it, because they still compute,
 * evaluate or load data.
 */
export class Stragglers {
  readonly #policy: StragglerPolicy
  #heldMs = new Map<PeerId, number>()
  #computingMs = 0
  #waitedMs = 0
  #isTold = false

  constructor(policy: StragglerPolicy) {
    this.#policy = policy
  }

  /**
   * Begins the wait of a new round.
   * @param computingMs this peer's time since the last round
   * @param others all other peers that train
   */
  beginRound(computingMs: number, others: readonly PeerId[]): void {
    this.#computingMs += computingMs
    this.#waitedMs = 0
    this.#heldMs = new Map(others.map(peer => [peer, this.#heldMs.get(peer) ?? 0]))
  }

  /** Notes that so much time has passed without these members. @returns whether it was a wait for them, and so no stall */
  pass(ms: number, missing: readonly PeerId[]): boolean {
    const { patienceMs } = this.#policy
    const inAll = IN_ALL.patiences * patienceMs + IN_ALL.computing * this.#computingMs
    const awaited = missing.filter(peer => this.#waitedMs < patienceMs && (this.#heldMs.get(peer) ?? 0) < inAll)
    this.#waitedMs += ms
    for (const peer of awaited) this.#heldMs.set(peer, (this.#heldMs.get(peer) ?? 0) + ms)
    this.#tell(this.#waitedMs >= KNOWN_AFTER_MS ? awaited : [])
    return awaited.length > 0
  }

  endRound(): void {
    this.#tell([])
  }

  #tell(awaited: readonly PeerId[]): void {
    if (this.#isTold || awaited.length > 0) this.#policy.onWait(awaited, this.#waitedMs)
    this.#isTold = awaited.length > 0
  }
}

import { discard } from '../../core/debug-log.ts'
import type { Clock } from '../../core/time/clock.ts'
import { Probes, type ProbesComponents } from '../../network/probes.ts'
import type { PeerId } from '../../network/transport.ts'

/** Milliseconds until a peer that did not answer is asked again. The time doubles with each failure. */
const ABSENT = { first: 10_000, longest: 3_600_000 }

/**
 * The time that a needed peer gets to answer. On a slow link that averaging rounds fill, a probe queues behind their
 * values and lost packets.
 */
const CONGESTED_MS = 30_000

interface Absence {
  times: number
  until: number
}

/**
 * Finds out by probes who takes part in averaging rounds. A slow peer answers nevertheless, and is waited for. One that
 * only says that it trains does not answer, and every other peer finds that out for itself.
 */
export class RollCall {
  readonly #clock: Clock
  readonly #probes: Probes
  readonly #isNeeded: (peer: PeerId) => boolean
  readonly #absent = new Map<PeerId, Absence>()
  readonly #asked = new Set<PeerId>()

  /**
   * @param protocol the protocol of the rounds
   * @param isNeeded whether a peer is worth waiting for through congestion
   */
  constructor(components: ProbesComponents, protocol: string, isNeeded: (peer: PeerId) => boolean) {
    this.#isNeeded = isNeeded
    this.#clock = components.clock
    this.#probes = new Probes(components, `${protocol}/present`)
  }

  /** Answers others until the signal fires. A peer that has left the rounds must count as absent, and not as one that stalls them. */
  async start(until: AbortSignal): Promise<void> {
    await this.#probes.start(until)
  }

  /** Selects the peers that are not known to be absent. */
  present(peers: readonly PeerId[]): readonly PeerId[] {
    // One that has left and comes back gets a new chance.
    for (const peer of this.#absent.keys()) if (!peers.includes(peer)) this.#absent.delete(peer)
    return this.#absent.size === 0 ? peers : peers.filter(peer => !this.#absent.has(peer))
  }

  /** Asks absent ones again, now and then. */
  recall(signal: AbortSignal): void {
    const now = this.#clock.now()
    this.ask(
      [...this.#absent].flatMap(([peer, { until }]) => (until <= now ? peer : [])),
      signal,
    )
  }

  /** Probes peers that hold up the others. The answers count in `present`. */
  ask(peers: readonly PeerId[], signal: AbortSignal): void {
    for (const peer of peers) {
      if (this.#asked.has(peer)) continue
      this.#asked.add(peer)
      this.#probes
        .ask(peer, signal, this.#isNeeded(peer) ? CONGESTED_MS : 0)
        .then(answers => this.#note(peer, answers))
        .catch(discard('a roll call')) // the round is over
        .finally(() => this.#asked.delete(peer))
    }
  }

  #note(peer: PeerId, answers: boolean): void {
    if (answers) return void this.#absent.delete(peer)
    const times = this.#absent.get(peer)?.times ?? 0
    const until = this.#clock.now() + Math.min(ABSENT.longest, ABSENT.first * 2 ** times)
    this.#absent.set(peer, { times: times + 1, until })
  }
}

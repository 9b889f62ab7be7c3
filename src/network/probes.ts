import type { Reputation } from '../core/mesh/reputation.ts'
import type { Clock } from '../core/time/clock.ts'
import { withDeadline } from '../core/time/deadline.ts'
import { request } from './request.ts'
import type { PeerId, Transport } from './transport.ts'

const EMPTY = new Uint8Array()

/** Milliseconds in which a peer that asks must have sent its message. */
const ANSWER_MS = 10_000

export interface ProbesComponents {
  transport: Transport
  clock: Clock
  reputation: Reputation
}

/**
 * Asks peers whether they are there, with an empty message each way. A heartbeat is no proof, since announcing itself
 * costs a peer nothing.
 */
export class Probes {
  readonly #c: ProbesComponents
  readonly #protocol: string

  /** @param protocol the id under which probes are sent and answered. Each use has its own. */
  constructor(components: ProbesComponents, protocol: string) {
    this.#c = components
    this.#protocol = protocol
  }

  /** Answers others, until the signal fires. */
  async start(until?: AbortSignal): Promise<void> {
    const { transport, clock } = this.#c
    await transport.handle(this.#protocol, (channel, signal) =>
      withDeadline(clock, ANSWER_MS, `a probe of ${channel.peer}`, signal, async inner => {
        until?.throwIfAborted()
        await channel.receive(inner)
        await channel.send(EMPTY, inner)
      }),
    )
  }

  /**
   * Probes a peer, and resolves with whether it answers.
   * @param leastMs the shortest time to wait for the answer
   * @throws the signal's reason
   */
  async ask(peer: PeerId, signal: AbortSignal, leastMs = 0): Promise<boolean> {
    const { transport, clock, reputation } = this.#c
    const [begun, patience] = [clock.now(), Math.max(leastMs, reputation.patience(peer))]
    try {
      await withDeadline(clock, patience, `${peer} to answer a probe`, signal, inner =>
        request(transport.open(peer, this.#protocol, inner), async channel => {
          const asked = clock.now()
          await channel.send(EMPTY, inner)
          await channel.receive(inner)
          reputation.answered(peer, clock.now() - asked)
        }),
      )
      return true
    } catch {
      signal.throwIfAborted()
      if (clock.now() - begun > 2 * patience) return true // this process stood still, which says nothing about the peer
      reputation.failed(peer, 0)
      return false
    }
  }
}

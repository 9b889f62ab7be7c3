import { discard } from '../../core/debug-log.ts'
import type { Clock } from '../../core/time/clock.ts'
import { Condition } from '../../core/time/condition.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { PeerId } from '../../network/transport.ts'
import type { Mailbox } from './mailbox.ts'

const LOOK_MS = 250

interface CompletedRoundComponents {
  clock: Clock
  mailbox: Mailbox
  /** The other peers that take part in averaging rounds now. */
  others(): readonly PeerId[]
}

interface CompletedRoundInit {
  round: number
  /** The members for which `drain` waits. */
  awaited: readonly PeerId[]
  /** For each receiver, a promise that resolves when its last message was taken or lost. */
  deliveries: ReadonlyMap<PeerId, Promise<void>>
}

/**
 * What a peer still owes the members of an averaging round that it has completed. Slower members are still in that
 * round, and must get its result too.
 */
export class CompletedRound {
  readonly #c: CompletedRoundComponents
  readonly #init: CompletedRoundInit

  constructor(components: CompletedRoundComponents, init: CompletedRoundInit) {
    this.#c = components
    this.#init = init
  }

  /**
   * Waits until a member has taken this round's last message. The next round sends to it only afterwards, because a
   * failed attempt resets its streams with all that they still carry.
   */
  async delivered(to: PeerId, signal: AbortSignal): Promise<void> {
    const delivery = this.#init.deliveries.get(to)
    if (delivery) await abortable(delivery, signal)
  }

  /** Waits until every member has left the round or the rounds, or until the signal fires. */
  async drain(signal: AbortSignal): Promise<void> {
    const { clock, mailbox, others } = this.#c
    const answered = new Condition(clock)
    let inRound = new Set(this.#init.awaited).intersection(new Set(others()))
    for (const peer of inRound)
      void mailbox
        .awaitEnd(peer, this.#init.round, signal)
        .catch(discard('waiting for the end of a round')) // Nothing more can reach that member.
        .then(() => {
          inRound.delete(peer)
          if (inRound.size === 0) answered.notifyAll()
        })
    while (inRound.size > 0 && !signal.aborted) {
      await answered.wait(LOOK_MS, signal)
      inRound = inRound.intersection(new Set(others()))
    }
  }
}

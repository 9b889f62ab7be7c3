import { discard } from '../../../core/debug-log.ts'
import { MurmurError } from '../../../core/errors.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import { progressClock } from '../../../core/time/progress-clock.ts'
import type { LongSource } from '../../../core/vectors/long-vector.ts'
import { receiveMessage, sendMessage } from '../../../network/messages.ts'
import { request } from '../../../network/request.ts'
import type { Channel, PeerId, Transport } from '../../../network/transport.ts'
import {
  type Answer,
  answerSchema,
  CANDIDATE_PROTOCOL,
  digestsOf,
  type Offer,
  type Result,
  sendCandidate,
} from './candidate-protocol.ts'

interface PollComponents {
  transport: Transport
  clock: Clock
  layout: ParameterLayout
  /** Whether so many bytes may be sent to one site. */
  affords(bytes: number): boolean
  /** Runs a task with a signal that fires when that site is gone. */
  whilePresent(peer: PeerId, task: (signal: AbortSignal) => Promise<void>): Promise<void>
}

/**
 * Runs the proposer's side of scoring a candidate for the best model: offers it to some sites, collects their scores,
 * and tells them the result. The constructor opens the streams. Call `answers`, and then always `close`.
 */
export class ScorePoll {
  readonly #c: PollComponents
  readonly #answers = new Map<PeerId, Answer>()
  readonly #channels: Channel[] = []
  readonly #result = Promise.withResolvers<Result>()
  readonly #closed = new AbortController()
  readonly #streams: { answered: Promise<void>; ended: Promise<void> }[]
  #digests: Promise<Uint8Array> | undefined

  constructor(components: PollComponents, sites: readonly PeerId[], offer: Offer, values: LongSource) {
    this.#c = components
    this.#streams = sites.map(peer => {
      const { promise: answered, resolve } = Promise.withResolvers<void>()
      const asking = components.whilePresent(peer, signal => this.#ask(peer, { offer, values }, resolve, signal))
      // A site whose stream fails just counts as not having answered.
      return { answered, ended: asking.catch(() => resolve()) }
    })
  }

  /**
   * Waits for the sites' answers, and returns those that came.
   * @param ms the longest wait while no values are being sent
   */
  async answers(ms: number): Promise<Map<PeerId, Answer>> {
    const moving = progressClock(this.#c.clock, () => this.#channels.reduce((sum, { bytesSent }) => sum + bytesSent, 0))
    const all = Promise.all(this.#streams.map(({ answered }) => answered))
    // Sites that have not answered by the deadline count as missing.
    await withDeadline(moving, ms, 'scores', undefined, () => all).catch(discard('waiting for scores'))
    return new Map(this.#answers)
  }

  /**
   * Sends the result to the sites that have answered. Resolves when the candidate's values are no longer being read.
   */
  async close(result: Result): Promise<void> {
    this.#result.resolve(result)
    this.#closed.abort(new MurmurError({ code: 'CANCELLED', message: 'The candidate has been decided' }))
    await Promise.all(this.#streams.map(({ ended }) => ended))
  }

  async #ask(
    peer: PeerId,
    { offer, values }: { offer: Offer; values: LongSource },
    onAnswer: () => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { transport, affords } = this.#c
    const open = AbortSignal.any([signal, this.#closed.signal])
    const digests = (): Promise<Uint8Array> => (this.#digests ??= digestsOf(this.#c, values))
    await request(transport.open(peer, CANDIDATE_PROTOCOL.id, open), async channel => {
      this.#channels.push(channel)
      await sendMessage(channel, offer, open)
      await sendCandidate({ ...this.#c, channel }, { values, digests, affords }, open)
      this.#answers.set(peer, await receiveMessage(channel, answerSchema, open))
      onAnswer()
      await sendMessage(channel, await this.#result.promise, signal)
    })
  }
}

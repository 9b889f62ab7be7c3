import type { TokenGenerator } from '../../compute/generate/token-generator.ts'
import { isErrorCode } from '../../core/errors.ts'
import type { Telemetry } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import { settledDeadline, withDeadline } from '../../core/time/deadline.ts'
import { failureOf } from '../../exchange/failure.ts'
import { AdmissionGate } from '../../network/admission.ts'
import { hostOfChannel } from '../../network/host.ts'
import { Quota } from '../../network/quota.ts'
import type { Channel, Transport } from '../../network/transport.ts'
import type { GuestPlaces } from './guest-places.ts'
import { type Offer, serveOffer } from './offer.ts'
import {
  ANSWER_PROTOCOL,
  answerMessages,
  type Chunk,
  MOST_IN_CHUNK,
  type Question,
  questionMessages,
  type Refusal,
  receiveTokens,
  SIGN_OF_LIFE_MS,
} from './question.ts'

/** Yields the source's items, and `undefined` whenever none has come for `ms`, so that a sender can show life. */
async function* withSignsOfLife<T>(
  source: AsyncIterable<T>,
  clock: Pick<Clock, 'sleep'>,
  ms: number,
): AsyncGenerator<T | undefined> {
  const items = source[Symbol.asyncIterator]()
  try {
    for (;;) {
      const next = items.next()
      while (!(await settles(next, clock, ms))) yield undefined
      const { done, value } = await next
      if (done) return
      yield value
    }
  } finally {
    await items.return?.()
  }
}

/** Whether a promise settles before the time is over. */
async function settles(promise: Promise<unknown>, clock: Pick<Clock, 'sleep'>, ms: number): Promise<boolean> {
  const settled = new AbortController()
  const both = [promise, clock.sleep(ms, settled.signal).then(() => TOO_LATE)]
  try {
    return (await Promise.race(both)) !== TOO_LATE
  } catch {
    return true // Whoever awaits the promise gets the error.
  } finally {
    settled.abort(TOO_LATE)
  }
}

const TOO_LATE = Symbol('too late')

export interface AnswerHostComponents {
  transport: Transport
  clock: Clock
  telemetry: Telemetry
  generator: Pick<TokenGenerator, 'context' | 'isOpen' | 'generate' | 'review'>
  places: GuestPlaces
}

/** The milliseconds in which a request must have arrived. */
const ASKING_MS = 20_000

/** The milliseconds in which one message must be sent, so that an asker that reads nothing loses its place. */
const SENDING_MS = 20_000

/** The milliseconds for a whole answer, so that an asker that reads slowly gives its place back at some time. */
const ANSWERING_MS = 1_800_000

/** The most requests that one peer, and all peers at one network address, may send in a minute. */
const MOST_QUESTIONS = { ofPeer: { most: 120, ms: 60_000 }, ofHost: { most: 600, ms: 60_000 } }

/**
 * Serves other peers' inference requests with this peer's model: it generates tokens after their prompts, or scores
 * (reviews) tokens that they have generated.
 */
export class AnswerHost {
  readonly #c: AnswerHostComponents
  readonly #model: Omit<Offer, 'context' | 'free'>

  constructor(components: AnswerHostComponents, model: Omit<Offer, 'context' | 'free'>) {
    this.#c = components
    this.#model = model
  }

  async start(): Promise<void> {
    const { clock, generator, places } = this.#c
    const transport = moderate(this.#c)
    await transport.handle(ANSWER_PROTOCOL.id, (channel, signal) => this.#answer(channel, signal))
    const free = () => (generator.isOpen ? places.free : 0)
    await serveOffer({ transport, clock }, () => ({ ...this.#model, context: generator.context, free: free() }))
  }

  async #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { clock, places } = this.#c
    const { question, tokens } = await withDeadline(clock, ASKING_MS, `a request from ${channel.peer}`, signal, inner =>
      this.#receive(channel, inner),
    )
    if (!tokens) return await this.#refuse(channel, { type: 'refused', reason: 'invalid' }, signal)
    let leave: () => void
    try {
      leave = places.take(hostOfChannel(channel))
    } catch (error) {
      if (!isErrorCode(error, 'BUSY')) throw error
      const { retryAfter } = error.details as { retryAfter?: number }
      return await this.#refuse(channel, { type: 'refused', reason: 'busy', retryAfter }, signal)
    }
    try {
      await settledDeadline(clock, ANSWERING_MS, `an answer to ${channel.peer}`, signal, inner =>
        this.#compute(channel, question, tokens, inner),
      )
    } finally {
      leave()
    }
  }

  /** Receives a request. Its tokens are left out if it needs more than the model's context. */
  async #receive(channel: Channel, signal: AbortSignal): Promise<{ question: Question; tokens?: number[] }> {
    const question = await questionMessages.receive(channel, ['continue', 'review'], signal)
    const { length } = question
    const needed = question.type === 'continue' ? length + question.count : Math.max(length, question.first)
    if (needed > this.#c.generator.context) return { question }
    const { size: vocabulary } = this.#model.tokens
    return { question, tokens: await receiveTokens(channel, { length, vocabulary }, signal) }
  }

  async #refuse(channel: Channel, refusal: Refusal, signal: AbortSignal): Promise<void> {
    await withDeadline(this.#c.clock, SENDING_MS, `refusing ${channel.peer}`, signal, inner =>
      answerMessages.send(channel, refusal, inner),
    )
  }

  async #compute(channel: Channel, question: Question, tokens: readonly number[], signal: AbortSignal): Promise<void> {
    const { clock, telemetry } = this.#c
    const begun = clock.now()
    const type = question.type === 'continue' ? 'generated' : 'reviewed'
    let answered = 0
    const record = (outcome: 'ok' | ReturnType<typeof failureOf>) =>
      telemetry.record({
        type: 'answer',
        role: 'responder',
        partner: channel.peer,
        model: this.#model.model,
        outcome,
        asked: tokens.length,
        answered,
        ms: clock.now() - begun,
      })
    const send = (message: Chunk | { type: 'end' }) =>
      withDeadline(clock, SENDING_MS, `an answer to ${channel.peer}`, signal, inner =>
        answerMessages.send(channel, message, inner),
      )
    try {
      for await (const part of withSignsOfLife(this.#parts(question, tokens, signal), clock, SIGN_OF_LIFE_MS)) {
        await send(part ?? { type, tokens: [] })
        answered += part?.tokens.length ?? 0
        await clock.turn() // the tokens of a fast model must not keep this thread from its other streams
      }
      await send({ type: 'end' })
      record('ok')
    } catch (error) {
      record(signal.aborted ? 'cancelled' : failureOf(error))
      throw error
    }
  }

  async *#parts(question: Question, prompt: readonly number[], signal: AbortSignal): AsyncGenerator<Chunk> {
    const { generator } = this.#c
    if (question.type === 'continue') {
      const { type: _, length: __, ...init } = question
      for await (const token of generator.generate({ ...init, prompt }, signal)) {
        yield { type: 'generated', tokens: [{ ...token, alternatives: [...token.alternatives] }] }
      }
      return
    }
    const tokens = await generator.review(prompt, question.first, signal)
    for (let i = 0; i < tokens.length; i += MOST_IN_CHUNK) {
      yield { type: 'reviewed', tokens: tokens.slice(i, i + MOST_IN_CHUNK) }
    }
  }
}

/** Wraps the transport so that it refuses streams beyond `MOST_QUESTIONS`. */
function moderate({ transport, clock }: Pick<AnswerHostComponents, 'transport' | 'clock'>): Transport {
  const ofPeer = new Quota(clock, MOST_QUESTIONS.ofPeer)
  const ofHost = new Quota(clock, MOST_QUESTIONS.ofHost)
  const gate = new AdmissionGate(
    request => request.kind !== 'stream' || (ofPeer.admits(request.peer) && ofHost.admits(hostOfChannel(request))),
  )
  return gate.guard(transport)
}

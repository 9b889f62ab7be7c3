import type { TokenSet } from '../../compute/data/tokenizers/tokenizer.ts'
import type { Answerer, LargerModels, RemoteToken, Review } from '../../compute/generate/larger-models.ts'
import type { GenerationInit, ReviewedToken } from '../../compute/generate/token-generator.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { ExchangeOutcome } from '../../core/events/telemetry.ts'
import { Reputation } from '../../core/mesh/reputation.ts'
import type { Clock } from '../../core/time/clock.ts'
import { failureOf } from '../../exchange/failure.ts'
import type { PeerId } from '../../network/transport.ts'
import type { NearbyModel, NearbyModels } from './nearby-models.ts'
import { hasTokens } from './offer.ts'
import type { Chunk, Question } from './question.ts'
import { remoteAnswer } from './remote-answer.ts'
import { TokenLatency } from './token-latency.ts'

export interface RemoteModelsComponents {
  clock: Clock
  nearby: Pick<NearbyModels, 'all'>
}

export interface RemoteModelsInit {
  /** The vocabulary of the tokens that are sent. Only models with the same one are asked. */
  tokens: TokenSet
  /** The size of the local model. Only models with more parameters are asked. */
  parameters: number
}

/** The length of answer, in tokens, by which hosts are compared, since the true one is not known beforehand. */
const COMPARED_TOKENS = 100

/** Milliseconds for which a busy host that names no time is not asked. */
const BUSY_MS = 2000

/**
 * Sends inference requests to the larger models that other peers offer. The host that will probably answer soonest is
 * asked first, and another takes over if it fails.
 */
export class RemoteModels implements LargerModels {
  readonly #c: RemoteModelsComponents
  readonly #init: RemoteModelsInit
  readonly #reputation: Reputation
  readonly #pace = new TokenLatency()
  /** The time until which each busy host is not asked. */
  readonly #busy = new Map<PeerId, number>()

  constructor(components: RemoteModelsComponents, init: RemoteModelsInit) {
    this.#c = components
    this.#init = init
    this.#reputation = new Reputation(components.clock)
  }

  get context(): number {
    return Math.max(0, ...this.#reliable().map(({ offer }) => offer.context))
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<RemoteToken> {
    const tokens = [...init.prompt]
    yield* this.#atHosts(tokens.length + init.count, host => this.#continue(host, init, tokens, signal), signal)
  }

  async review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<Review> {
    const reviews = this.#atHosts(tokens.length, host => this.#review(host, tokens, first, signal), signal)
    for await (const review of reviews) return review
    throw new Error('Expected a review or a failure') // `atHosts` ends with one or the other
  }

  /** Yields the answer of one host after the other, the best first, until one ends without failing. */
  async *#atHosts<T>(
    length: number,
    answer: (host: NearbyModel) => AsyncIterable<T>,
    signal: AbortSignal,
  ): AsyncGenerator<T> {
    const tried = new Set<PeerId>()
    let failure: Error | undefined
    for (;;) {
      signal.throwIfAborted()
      // Hosts that failed lately are asked only after another has failed at this request.
      const host = this.#best(this.#reliable(), length, tried) ?? (failure && this.#best(this.#larger(), length, tried))
      if (!host) throw failure ?? this.#nobody(length)
      tried.add(host.peer)
      try {
        yield* answer(host)
        return
      } catch (error) {
        signal.throwIfAborted()
        failure = error as Error
      }
    }
  }

  /**
   * Generates at one host.
   * @param tokens the sequence so far. New tokens are appended, so that another host can go on from there
   */
  async *#continue(
    host: NearbyModel,
    { prompt, count, seed, ends = [], alternatives = 0, temperature, topK, topP }: GenerationInit,
    tokens: number[],
    signal: AbortSignal,
  ): AsyncGenerator<RemoteToken> {
    const made = tokens.length - prompt.length
    const question: Question = {
      type: 'continue',
      length: tokens.length,
      count: count - made,
      seed: seed + made, // another host must not repeat the draws of the one before
      ends: [...ends],
      alternatives,
      temperature,
      topK,
      topP,
    }
    const by = answererOf(host)
    for await (const part of this.#ask(host, question, [...tokens], signal)) {
      for (const token of part.type === 'generated' ? part.tokens : []) {
        tokens.push(token.token)
        yield { ...token, by }
      }
    }
  }

  async *#review(
    host: NearbyModel,
    tokens: readonly number[],
    first: number,
    signal: AbortSignal,
  ): AsyncGenerator<Review> {
    const reviewed: ReviewedToken[] = []
    for await (const part of this.#ask(host, { type: 'review', length: tokens.length, first }, tokens, signal)) {
      if (part.type === 'reviewed') reviewed.push(...part.tokens)
    }
    yield { by: answererOf(host), tokens: reviewed }
  }

  /** Asks one host, and remembers how it did. */
  async *#ask(
    host: NearbyModel,
    question: Question,
    tokens: readonly number[],
    signal: AbortSignal,
  ): AsyncGenerator<Chunk> {
    const { clock } = this.#c
    const { peer, offer, asker } = host
    const begun = clock.now()
    let [answered, firstAt] = [0, begun]
    let outcome: ExchangeOutcome = 'ok' // also for an asker that has enough before the end
    try {
      const msPerToken = this.#pace.of(peer)
      for await (const part of remoteAnswer(clock, { host, question, tokens, msPerToken }, signal)) {
        if (answered === 0) firstAt = clock.now()
        answered += part.tokens.length
        yield part
      }
      this.#reputation.delivered(peer)
      if (question.type === 'continue') this.#pace.measured(peer, answered - 1, clock.now() - firstAt)
    } catch (error) {
      // An asker that timed out has not left. The host was too slow, and unless that counts, would be first again.
      const hasLeft = signal.aborted && !isErrorCode(signal.reason, 'TIMED_OUT')
      outcome = hasLeft ? 'cancelled' : isErrorCode(error, 'BUSY') ? 'busy' : failureOf(error)
      if (isErrorCode(error, 'BUSY')) this.#avoidWhileBusy(peer, error)
      else if (!hasLeft) this.#reputation.failed(peer, clock.now() - begun)
      throw error
    } finally {
      const [asked, ms] = [tokens.length, clock.now() - begun]
      const { model } = offer
      asker.telemetry.record({ type: 'answer', role: 'initiator', partner: peer, model, outcome, asked, answered, ms })
    }
  }

  #avoidWhileBusy(peer: PeerId, { details: { retryAfter } }: MurmurError): void {
    const now = this.#c.clock.now()
    for (const [other, until] of this.#busy) if (until <= now) this.#busy.delete(other)
    this.#busy.set(peer, now + (typeof retryAfter === 'number' ? 1000 * retryAfter : BUSY_MS))
  }

  /** Returns the larger models that have the same vocabulary. */
  #larger(): NearbyModel[] {
    const { tokens, parameters } = this.#init
    return this.#c.nearby.all().filter(({ offer }) => hasTokens(offer, tokens) && offer.parameters > parameters)
  }

  /** Returns the larger models, without those of peers that failed lately. */
  #reliable(): NearbyModel[] {
    return this.#larger().filter(({ peer }) => !this.#reputation.isResting(peer))
  }

  /** Returns the host that will probably answer soonest. Those with a free place go first. */
  #best(models: readonly NearbyModel[], length: number, tried: ReadonlySet<PeerId>): NearbyModel | undefined {
    const now = this.#c.clock.now()
    const ready = models.filter(
      ({ peer, offer }) => offer.context >= length && !tried.has(peer) && (this.#busy.get(peer) ?? 0) <= now,
    )
    const ms = ({ peer, roundTripMs }: NearbyModel) => 2 * roundTripMs + COMPARED_TOKENS * (this.#pace.of(peer) ?? 0)
    const rank = (model: NearbyModel) => (model.offer.free > 0 ? ms(model) : Number.MAX_VALUE)
    return ready.toSorted((one, other) => rank(one) - rank(other))[0]
  }

  /** Returns the error that explains why no host can be asked. */
  #nobody(length: number): MurmurError {
    const now = this.#c.clock.now()
    const busy = this.#reliable().filter(({ offer }) => offer.context >= length)
    if (busy.length > 0) {
      const ms = Math.min(...busy.map(({ peer }) => (this.#busy.get(peer) ?? now) - now))
      const retryAfter = Math.max(1, Math.ceil(ms / 1000))
      const message = `All peers with a larger model are busy: try again in ${retryAfter} s`
      return new MurmurError({ code: 'BUSY', message, details: { retryAfter } })
    }
    const hasFailed = this.#larger().some(({ offer }) => offer.context >= length)
    const message = hasFailed
      ? 'All peers with a larger model failed recently: try again later'
      : `No reachable peer offers a larger model with the same tokenizer and a context of ${length}`
    return new MurmurError({ code: 'PEER_UNREACHABLE', message })
  }
}

const answererOf = ({ peer, offer }: NearbyModel): Answerer => ({ peer, model: offer.model })

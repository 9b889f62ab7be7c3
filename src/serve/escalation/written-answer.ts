import type { Answerer, RemoteToken } from '../../compute/generate/larger-models.ts'
import type { GeneratedToken, GenerationInit } from '../../compute/generate/token-generator.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { ServedModel } from '../served-model.ts'
import { begun } from './begun.ts'
import { type Checked, checkAnswer } from './correction.ts'
import type { EscalationMode } from './escalation.ts'
import type { EscalationReason, Origin } from './origin.ts'

/** A local model, and the larger ones that help it. */
export type AnsweringModel = Pick<ServedModel, 'name' | 'escalation'> & {
  generator: Pick<ServedModel['generator'], 'context' | 'generate'>
}

export interface WrittenAnswerComponents {
  clock: Clock
  model: AnsweringModel
}

/**
 * Milliseconds that an answer waits for the first token of a larger model: a fixed time, and more for each token that
 * it has to read before.
 */
const PATIENCE = { ms: 5000, perToken: 20 }

/** The shorter wait for an answer that has no token yet, which the local model could begin at once. */
const PATIENCE_AT_FIRST = { ms: 1500, perToken: 20 }

export type WrittenToken = GeneratedToken & Partial<Pick<RemoteToken, 'by'>>

/** What the request says about one answer. */
export interface Asked {
  /** When a larger model writes. @default as the model's escalation says */
  mode: EscalationMode | undefined
  /** What the user wrote, without the model's template. */
  text: string
}

/** What a larger model writes, up to some length of the sequence. */
interface Continuation {
  tokens: AsyncIterable<RemoteToken>
  end: number
}

/**
 * Generates one answer with escalation: the local model writes as long as it is sure, and then a larger remote one
 * continues the same tokens, so nothing is taken back. If none can, the local one goes on alone.
 */
export class WrittenAnswer {
  readonly #components: WrittenAnswerComponents
  readonly #init: GenerationInit
  readonly #mode: EscalationMode
  readonly #text: string
  /** The prompt and the answer. */
  readonly #tokens: number[]
  #larger: Continuation | undefined
  #by: Answerer | undefined
  #isEscalated = false
  #reason: EscalationReason | undefined
  /** Why the larger models failed. Once it is set, they are not asked again. */
  #failure: Error | undefined
  #confidence: number | undefined
  #checked: Checked | undefined
  #ending: 'stop' | 'length' | undefined

  /** @param init the options for generating; its `count` may go beyond the contexts, which then end the answer */
  constructor(components: WrittenAnswerComponents, init: GenerationInit, { mode, text }: Asked) {
    this.#components = components
    this.#init = init
    this.#mode = mode ?? components.model.escalation?.mode ?? 'never'
    this.#text = text
    this.#tokens = [...init.prompt]
  }

  /** Which model wrote the answer. It is complete once all tokens are read. */
  get origin(): Origin {
    return {
      answered_by: this.#by?.model ?? this.#components.model.name,
      peer: this.#by?.peer,
      escalated: this.#isEscalated,
      reason: this.#reason,
      unavailable: this.#failure?.message,
      confidence: this.#confidence,
      confirmed: this.#checked && this.#checked.correction === undefined,
      checked_by: this.#checked?.by.model,
    }
  }

  /** Why the answer ended. `length` means that it has all tokens that were asked for, or that there is room for. */
  get ending(): 'stop' | 'length' {
    return this.#ending ?? 'stop'
  }

  /**
   * Yields the answer's tokens, from whichever model writes them.
   * @throws the last failure if nobody could write on; the signal's reason
   */
  async *tokens(signal: AbortSignal): AsyncGenerator<WrittenToken> {
    const { sureness } = this.#components.model.escalation ?? {}
    if (this.#mode === 'always') await this.#askLarger('asked', signal)
    if (this.#mode === 'auto' && sureness && this.#hasRoomElsewhere && sureness.isStrange(this.#text)) {
      await this.#askLarger('question', signal, PATIENCE_AT_FIRST)
    }
    try {
      while (!this.#ending) yield* this.#larger ? this.#writeElsewhere(this.#larger, signal) : this.#writeHere(signal)
    } finally {
      if (this.#mode === 'auto') sureness?.learn(this.#reason === 'confidence' || this.#reason === 'question')
    }
  }

  /**
   * Lets a larger model read the complete answer, in the mode `confirm`. Call it after `tokens` has ended.
   * @param isLast called with each token of a better answer; returns whether that is complete
   * @returns whether there is a better one
   */
  async check(isLast: (token: number) => boolean, signal: AbortSignal): Promise<boolean> {
    const { clock, model } = this.#components
    const { escalation } = model
    const { prompt, count } = this.#init
    const answer = this.#tokens.slice(prompt.length)
    if (!escalation || this.#mode !== 'confirm' || this.#isEscalated || answer.length === 0) return false
    this.#reason = 'asked'
    const ms = PATIENCE.ms + PATIENCE.perToken * (this.#tokens.length + count)
    try {
      this.#checked = await withDeadline(clock, ms, 'a larger model', signal, stop =>
        checkAnswer(escalation.larger, this.#init, answer, isLast, stop),
      )
    } catch (error) {
      signal.throwIfAborted()
      this.#failure = error as Error
    }
    const { by, correction } = this.#checked ?? {}
    if (correction) {
      this.#by = by
      this.#isEscalated = true
      const room = escalation.larger.context - prompt.length
      this.#ending = correction.length < Math.min(count, room) ? 'stop' : 'length'
    }
    return correction !== undefined
  }

  async *#writeHere(signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    const { generator } = this.#components.model
    const end = Math.min(this.#end, generator.context)
    if (this.#tokens.length >= end) return await this.#leaveContext(signal)
    const init = { ...this.#init, prompt: [...this.#tokens], count: end - this.#tokens.length }
    this.#by = undefined
    try {
      for await (const token of generator.generate(init, signal)) {
        if (!this.#isSure(token) && (await this.#askLarger('confidence', signal))) return
        yield this.#record(token)
      }
    } catch (error) {
      signal.throwIfAborted()
      if (await this.#askLarger('failure', signal)) return
      throw error
    }
    if (this.#tokens.length < end) this.#ending = 'stop'
  }

  /** Ends a sequence that is complete, or passes one that fills the local context to a larger model. */
  async #leaveContext(signal: AbortSignal): Promise<void> {
    const { length } = this.#tokens
    if (length < this.#end && (await this.#askLarger('context', signal))) return
    // The answer ends with the context, unless the prompt filled that, or a larger model has failed further on.
    const { context } = this.#components.model.generator
    const isWithin = length > this.#init.prompt.length && length <= context
    if (this.#failure && !isWithin) throw needsLarger(length, context, this.#failure)
    this.#ending = 'length'
  }

  async *#writeElsewhere({ tokens, end }: Continuation, signal: AbortSignal): AsyncGenerator<WrittenToken> {
    this.#larger = undefined
    try {
      for await (const token of tokens) {
        this.#by = token.by
        this.#isEscalated = true
        yield this.#record(token)
      }
      this.#ending = this.#tokens.length < end ? 'stop' : 'length'
    } catch (error) {
      signal.throwIfAborted()
      this.#failure = error as Error
    }
  }

  /**
   * Asks a larger model to continue the sequence, and returns whether one has begun.
   * @returns whether one has begun to write on
   */
  async #askLarger(reason: EscalationReason, signal: AbortSignal, patience = PATIENCE): Promise<boolean> {
    const { clock, model } = this.#components
    const { escalation } = model
    if (!escalation || this.#mode === 'never' || this.#failure) return false
    if (reason === 'confidence' && escalation.isHalfWritten?.(this.#tokens)) return false
    this.#reason = reason
    const { length } = this.#tokens
    const end = Math.min(this.#end, Math.max(escalation.larger.context, length + 1))
    const init = { ...this.#init, prompt: [...this.#tokens], count: end - length }
    const deadline = { clock, ms: patience.ms + patience.perToken * length, what: 'a larger model' }
    try {
      this.#larger = { tokens: await begun(stop => escalation.larger.generate(init, stop), deadline, signal), end }
    } catch (error) {
      signal.throwIfAborted()
      this.#failure = error as Error
    }
    return this.#larger !== undefined
  }

  /**
   * Whether the larger models have as much room for this answer as the local one. True if none is known, so that asking
   * reports that.
   */
  get #hasRoomElsewhere(): boolean {
    const { escalation, generator } = this.#components.model
    const { context } = escalation!.larger
    return context === 0 || context >= Math.min(this.#end, generator.context)
  }

  /** The length of the sequence when it has all tokens that were asked for. */
  get #end(): number {
    return this.#init.prompt.length + this.#init.count
  }

  #isSure(token: GeneratedToken): boolean {
    const sureness = this.#components.model.escalation?.sureness
    if (!sureness) return true
    this.#confidence = Math.min(sureness.confidenceIn(token), this.#confidence ?? 1)
    return this.#mode !== 'auto' || sureness.isEnoughFor(token)
  }

  #record(token: WrittenToken): WrittenToken {
    this.#tokens.push(token.token)
    return token
  }
}

function needsLarger(length: number, context: number, cause: Error): MurmurError {
  const message = `Only a larger model can continue ${length} tokens, as the context is ${context} here: ${cause.message}`
  return new MurmurError({ code: 'PEER_UNREACHABLE', message, details: { length, context }, cause })
}

import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { startThread } from '../../core/threads/thread.ts'
import { type CalledThread, ThreadCalls } from '../../core/threads/thread-calls.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { nextTurn } from '../../core/time/next-turn.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import type { Tokenizer } from '../data/tokenizers/tokenizer.ts'
import { byteAlphabet } from '../data/tokenizers/tokenizer-json.ts'
import type { GeneratedToken, GenerationInit, TokenGenerator } from '../generate/token-generator.ts'
import { TokenMask } from '../generate/token-mask.ts'
import type { Constraint, GrammarCalls, GrammarRequest, Vocabulary } from './constraint.ts'

/** XGrammar in a thread of its own, since compiling blocks and can only be stopped with the thread. Takes one request at a time. */
class GrammarThread {
  readonly vocabulary: Vocabulary
  /**
   * Whether the thread can take a request. It cannot while it works on one, or after XGrammar failed, which leaves its
   * memory in an unknown state.
   */
  isReusable = true
  readonly #thread: CalledThread
  readonly #calls: ThreadCalls<GrammarCalls>

  constructor(vocabulary: Vocabulary) {
    this.vocabulary = vocabulary
    this.#thread = startThread('grammar', import.meta.url, vocabulary)
    this.#calls = new ThreadCalls(this.#thread, {
      code: 'BACKEND_UNAVAILABLE',
      endError: ({ how, cause }) => new Error(`The grammar thread ${how}`, { cause }),
    })
  }

  /**
   * Sends a request, and resolves once the next mask is published. Call it only while `isReusable`.
   * @throws MurmurError `USAGE` for a schema that cannot be enforced
   */
  async ask(request: GrammarRequest): Promise<void> {
    this.isReusable = false
    await this.#thread.keepingAlive(this.#calls.call('advance', request)).catch(error => {
      this.isReusable = isErrorCode(error, 'USAGE')
      throw error
    })
    this.isReusable = true
  }

  close(): Promise<void> {
    return this.#thread.terminate()
  }
}

interface ConstrainedModel {
  tokenizer: Tokenizer
  ends: readonly number[]
  generator: Pick<TokenGenerator, 'generate'>
}

/** The most grammar threads, each of which holds a copy of the vocabulary. Further constrained requests wait. */
const MOST_THREADS = 8
/** The deadline for compiling a grammar, and for computing any one mask. */
const GRAMMAR_MS = 30_000

/**
 * Generates only what a constraint allows (Dong et al. 2024, XGrammar, arXiv:2411.15100). Each answer borrows a thread, which computes
 * the next token mask during the model's forward pass. A slow schema therefore delays only its own request.
 */
export class ConstrainedDecoding {
  readonly #clock: Clock
  readonly #places = new Semaphore(MOST_THREADS)
  readonly #vocabularies = new Map<string, Promise<Vocabulary>>()
  /** The idle threads. The most recently used one is last, and the likeliest to have a grammar cached. */
  readonly #idle: GrammarThread[] = []
  #isOpen = true

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Generates an answer that satisfies a constraint.
   * @throws MurmurError `USAGE` for a schema that cannot be enforced, or not in time; see `TokenGenerator`
   */
  async *generate(
    model: ConstrainedModel,
    constraint: Constraint,
    init: GenerationInit,
    signal: AbortSignal,
  ): AsyncGenerator<GeneratedToken> {
    await using resources = new AsyncDisposableStack()
    resources.defer(await this.#places.acquire(signal))
    const thread = resources.adopt(await this.#borrow(model), each => this.#giveBack(each))
    const mask = TokenMask.allocate(model.tokenizer.vocabulary + 1)
    await this.#ask(thread, { constraint, mask }, signal)
    for await (const next of model.generator.generate({ ...init, mask }, signal)) {
      await this.#ask(thread, { token: next.token }, signal)
      yield next
    }
  }

  /** Ends the idle threads. Threads in use end with their answers. */
  async close(): Promise<void> {
    this.#isOpen = false
    await Promise.all(this.#idle.splice(0).map(thread => thread.close()))
  }

  async #borrow(model: ConstrainedModel): Promise<GrammarThread> {
    const key = `${model.tokenizer.id} ${model.ends}`
    if (!this.#vocabularies.has(key)) this.#vocabularies.set(key, vocabularyOf(model))
    const vocabulary = await this.#vocabularies.get(key)!
    const at = this.#idle.findLastIndex(thread => thread.vocabulary === vocabulary)
    return at < 0 ? new GrammarThread(vocabulary) : this.#idle.splice(at, 1)[0]!
  }

  async #giveBack(thread: GrammarThread): Promise<void> {
    if (this.#isOpen && thread.isReusable) this.#idle.push(thread)
    else await thread.close()
  }

  async #ask(thread: GrammarThread, request: GrammarRequest, signal: AbortSignal): Promise<void> {
    try {
      await withDeadline(this.#clock, GRAMMAR_MS, 'a grammar', signal, () => thread.ask(request))
    } catch (cause) {
      if (!isErrorCode(cause, 'TIMED_OUT')) throw cause
      const message = `The schema is too complex, or the server overloaded: its grammar took over ${GRAMMAR_MS / 1000} s. Counted repetitions in \`pattern\` cost the most`
      throw new MurmurError({ code: 'USAGE', message, cause })
    }
  }
}

async function vocabularyOf({ tokenizer, ends }: ConstrainedModel): Promise<Vocabulary> {
  const alphabet = byteAlphabet()
  const pieces: string[] = []
  for (let token = 0; token < tokenizer.vocabulary; token++) {
    const raw = tokenizer.rawByteOf?.(token)
    pieces.push(Array.from(raw === undefined ? tokenizer.bytesOf(token) : [raw], byte => alphabet[byte]).join(''))
    if (token % 2048 === 0) await nextTurn() // other answers keep streaming
  }
  return { pieces, ends: ends.filter(token => token < pieces.length) }
}

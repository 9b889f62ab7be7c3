import { MurmurError } from '../../core/errors.ts'
import { pushed } from '../../core/time/pushed.ts'
import { Generation, type GenerationLimits, Review } from '../generate/generation.ts'
import { PromptLookup } from '../generate/prompt-lookup.ts'
import type {
  GeneratedToken,
  GenerationInit,
  ReviewedToken,
  TokenGenerator,
  TokenReader,
} from '../generate/token-generator.ts'
import type { Decoder } from './decoder.ts'
import type { PairedPasses } from './paired-passes.ts'
import { promptedReader } from './prompted-reader.ts'

/**
 * The number of a prompt's tokens that are computed at once. A new request or an abort waits for up to two such pieces.
 */
const PIECE = 64

/** What a generator needs of a decoder. Only the built-in one has several adapters, and can copy between sequences. */
export type StepDecoder = Pick<
  Decoder,
  | 'context'
  | 'textContext'
  | 'vocabulary'
  | 'sequences'
  | 'shortestPiece'
  | 'canCopy'
  | 'run'
  | 'softPromptOf'
  | 'close'
> &
  Partial<Pick<Decoder, 'adapt' | 'copy' | 'refresh'>>

/** A slot for one sequence in the decoder's KV cache. */
interface Place {
  readonly index: number
  /**
   * The tokens that are in the KV cache. They stay after the sequence has ended, because the next one may begin with
   * the same.
   */
  readonly cached: number[]
  /** The version of the parameters with which the cached tokens were computed. */
  version: number
  /** The adapter with which the cached tokens were computed. */
  adapter: string | undefined
  user?: Request | undefined
  /** The serial number of the latest request that used this place. */
  served: number
  /** The number of tokens in that request's prompt. */
  asked: number
}

interface Request {
  readonly reader: TokenReader<unknown>
  readonly adapter: string | undefined
  readonly output: ReadableStreamDefaultController<unknown>
  readonly lookup: PromptLookup
}

/**
 * Generates for several requests at a time with a KV cache (continuous batching): each pass through the model computes
 * one more token of every sequence. Prompts are computed in pieces between these passes. Requests for which the decoder
 * has no room wait.
 */
export class CachedGenerator implements TokenGenerator {
  isOpen = true
  readonly #decoder: StepDecoder
  readonly #limits: GenerationLimits
  readonly #pairs: PairedPasses | undefined
  readonly #places: readonly Place[]
  readonly #waiting = new Set<Request>()
  #working: Promise<void> | undefined
  /** The index of the place whose prompt had the latest piece, so that prompts take turns. */
  #last = 0
  /** The version of the parameters, which `forget` increases. */
  #version = 0
  #served = 0

  /**
   * @param symbols see `GenerationLimits`
   * @param pairs speeds up a sequence that repeats itself and is computed alone. @default one token per pass
   */
  constructor(decoder: StepDecoder, symbols: number, pairs?: PairedPasses) {
    this.#pairs = pairs
    this.#decoder = decoder
    this.#limits = { context: decoder.textContext, symbols }
    this.#places = Array.from({ length: decoder.sequences }, (_, index) => ({
      ...{ index, cached: [], version: 0, adapter: undefined, served: 0, asked: 0 },
    }))
  }

  get context(): number {
    return this.#limits.context
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    yield* this.#read(new Generation(init, this.#limits), init.adapter, signal)
  }

  async review(
    tokens: readonly number[],
    first: number,
    signal: AbortSignal,
    adapter?: string,
  ): Promise<readonly ReviewedToken[]> {
    const all: ReviewedToken[] = []
    for await (const token of this.#read(new Review(tokens, first, this.#limits), adapter, signal)) all.push(token)
    return all
  }

  forget(): void {
    this.#version++
    this.#decoder.refresh?.()
  }

  /** Fails all unfinished requests, and closes the decoder. */
  async close(): Promise<void> {
    this.isOpen = false
    this.#fail(new MurmurError({ code: 'CANCELLED', message: 'The model was closed' }))
    await this.#working
    await this.#decoder.close()
  }

  async *#read<T>(reader: TokenReader<T>, adapter: string | undefined, signal: AbortSignal): AsyncGenerator<T> {
    const prompted = promptedReader(reader, this.#decoder.softPromptOf(adapter)?.virtualTokens ?? 0)
    if (reader.isComplete) return
    let request: Request
    const start = (output: ReadableStreamDefaultController<T>) => {
      request = { reader: prompted, adapter, output, lookup: new PromptLookup(reader.tokens) }
      this.#waiting.add(request)
      this.#working ??= this.#work()
    }
    yield* pushed<T>({ start, leave: () => this.#remove(request) }, signal)
  }

  async #work(): Promise<void> {
    try {
      while (this.#waiting.size > 0 || this.#users.length > 0) {
        this.#admit()
        await this.#computePiece()
        await this.#computeNext()
      }
    } catch (error) {
      this.#fail(error)
    }
    this.#working = undefined
  }

  #fail(error: unknown): void {
    for (const request of [...this.#waiting, ...this.#users.map(({ user }) => user)]) {
      this.#remove(request)
      request.output.error(error)
    }
  }

  get #users(): (Place & { user: Request })[] {
    return this.#places.filter((place): place is Place & { user: Request } => place.user !== undefined)
  }

  /** Gives waiting requests the free places. */
  #admit(): void {
    for (const request of this.#waiting) {
      const place = this.#placeFor(request)
      if (!place) return
      place.cached.length = this.#reusable(place, request)
      place.version = this.#version
      place.asked = request.reader.wanted + 1
      place.served = ++this.#served
      if (place.adapter !== request.adapter) this.#decoder.adapt?.(place.index, request.adapter)
      place.adapter = request.adapter
      place.user = request
      this.#waiting.delete(request)
    }
  }

  /**
   * Returns the free place whose conversation the request continues, or else the one that has been unused for longest.
   * A common system prompt is no reason to overwrite another conversation, unless the decoder cannot copy it and it
   * makes up most of that conversation.
   */
  #placeFor(request: Request): Place | undefined {
    const free = this.#places.filter(({ user }) => !user).toSorted((a, b) => a.served - b.served)
    const needed = ({ asked, cached }: Place): number =>
      this.#decoder.canCopy ? asked : Math.min(asked, cached.length / 2)
    const continued = free.filter(place => this.#known(place, request) >= Math.max(1, needed(place)))
    return this.#knowingMost(continued, request) ?? free[0]
  }

  #knowingMost(places: readonly Place[], request: Request): Place | undefined {
    const lengths = places.map(place => this.#known(place, request))
    return places[lengths.indexOf(Math.max(...lengths))]
  }

  /** Copies what another place has computed of this prompt. Requests that arrive together thus share each piece. */
  #sharePrefix({ index, cached, user }: Place & { user: Request }): void {
    const source = this.#knowingMost(this.#places, user)!
    const end = this.#reusable(source, user)
    if (end <= cached.length || !this.#decoder.canCopy) return
    this.#decoder.copy?.({ from: source.index, to: index, start: cached.length, end })
    while (cached.length < end) cached.push(source.cached[cached.length]!)
  }

  /** Returns how many tokens at the start of the request's prompt are in the place's KV cache. */
  #known({ cached, version, adapter }: Place, request: Request): number {
    return version === this.#version && adapter === request.adapter ? commonLength(cached, request.reader.tokens) : 0
  }

  /**
   * Returns how many cached tokens the request can reuse. The prompt's end is always computed again, because logits are
   * not cached.
   */
  #reusable(place: Place, request: Request): number {
    return Math.max(0, Math.min(this.#known(place, request), request.reader.wanted + 1 - this.#decoder.shortestPiece))
  }

  /** Computes a piece of the next prompt. */
  async #computePiece(): Promise<void> {
    const unread = this.#users.filter(place => missing(place).length > 1)
    const place = unread.find(({ index }) => index > this.#last) ?? unread[0]
    if (!place) return
    this.#last = place.index
    this.#sharePrefix(place)
    const rest = missing(place)
    const length = rest.length > PIECE ? Math.min(PIECE, rest.length - this.#decoder.shortestPiece) : PIECE
    await this.#compute([place], [rest.slice(0, length)], place.user.reader.wanted - place.cached.length)
  }

  /** Computes the next token of all sequences whose prompt has been read. */
  async #computeNext(): Promise<void> {
    const users = this.#users
    const ready = users.filter(place => missing(place).length === 1)
    if (ready.length === 0) return
    if (this.#pairs && users.length === 1) await this.#computeWithNext(ready[0]!, this.#pairs)
    else await this.#compute(ready, ready.map(missing), 0)
  }

  /** Computes the next token of the only sequence, and the one after it if the text seems to repeat itself. */
  async #computeWithNext(place: Place & { user: Request }, pairs: PairedPasses): Promise<void> {
    const tokens = missing(place)
    const guess = place.cached.length + 2 <= this.#decoder.context ? place.user.lookup.next() : undefined
    if (guess && pairs.pays(guess.chance)) tokens.push(guess.token)
    this.#record(place, tokens, await pairs.run(place.index, place.cached.length, tokens))
  }

  /**
   * Computes new tokens of some sequences, equally many for each.
   * @param from the index of the first new token whose logits are wanted. Those of the last token are always computed.
   */
  async #compute(places: readonly Place[], tokens: readonly (readonly number[])[], from: number): Promise<void> {
    const added = tokens[0]!.length
    const first = places[0]!.index
    const row = this.#places.slice(first, places.at(-1)!.index + 1)
    // The places in between are computed too. What that writes behind their cached tokens is overwritten later.
    for (const { cached } of row) cached.length = Math.min(cached.length, this.#decoder.context - added)
    const all = new Int32Array(row.length * added)
    for (const [i, { index }] of places.entries()) all.set(tokens[i]!, (index - first) * added)
    const wanted = Int32Array.from(all.slice(0, added).keys()).subarray(Math.min(from, added - 1))
    const logits = await this.#decoder.run({
      first,
      lengths: row.map(({ cached }) => cached.length),
      tokens: all,
      wanted,
    })
    const size = wanted.length * this.#decoder.vocabulary
    for (const [i, place] of places.entries())
      this.#record(place, tokens[i]!, logits.subarray((place.index - first) * size).subarray(0, size))
  }

  /**
   * Records computed tokens as cached, and hands their logits to the place's request.
   * @param tokens the computed tokens, of which the later ones may be guesses
   * @param logits one row for each of the last tokens, which may be fewer than all
   */
  #record(place: Place, tokens: readonly number[], logits: Float32Array): void {
    const { vocabulary } = this.#decoder
    const unread = tokens.length - logits.length / vocabulary
    for (const [i, token] of tokens.entries()) {
      if (place.user && place.user.reader.tokens[place.cached.length] !== token) return // a wrong guess, which is overwritten
      // A reader that is not ready gets this token computed again in the next pass, so that the others need not wait.
      if (place.user?.reader.isReady?.() === false) return
      place.cached.push(token)
      if (!place.user || place.cached.length <= place.user.reader.wanted) continue
      const at = (i - unread) * vocabulary
      if (!this.#hand(place.user, logits.subarray(at, at + vocabulary))) return
    }
  }

  /** Hands a request its next logits, and returns whether it wants more. */
  #hand(request: Request, logits: Float32Array): boolean {
    const { reader, output } = request
    const item = reader.read(logits)
    if (item !== undefined) output.enqueue(item)
    if (item !== undefined && !reader.isComplete) return true
    this.#remove(request)
    output.close()
    return false
  }

  #remove(request: Request): void {
    this.#waiting.delete(request)
    const place = this.#places.find(({ user }) => user === request)
    if (place) place.user = undefined
  }
}

/** Returns the tokens of a place's sequence that are not in the KV cache yet. */
const missing = ({ cached, user }: Place & { user: Request }): number[] => user.reader.tokens.slice(cached.length)

function commonLength(a: readonly number[], b: readonly number[]): number {
  const end = Math.min(a.length, b.length)
  for (let i = 0; i < end; i++) if (a[i] !== b[i]) return i
  return end
}

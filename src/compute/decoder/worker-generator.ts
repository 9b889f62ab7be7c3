import { abortable } from '../../core/time/deadline.ts'
import { pushed } from '../../core/time/pushed.ts'
import type { GeneratedToken, GenerationInit, ReviewedToken, TokenGenerator } from '../generate/token-generator.ts'
import { reservedTokens } from './decoder.ts'
import { type ModelThread, openThread } from './thread.ts'
import type { DecoderPiece, OpenDecoder } from './worker-protocol.ts'

/** A `CachedGenerator` in a thread of its own, so that the caller's thread stays free for the network. */
export class WorkerGenerator implements TokenGenerator {
  readonly context: number
  readonly #thread: ModelThread

  private constructor(thread: ModelThread, context: number) {
    this.#thread = thread
    this.context = context
  }

  /** @throws MurmurError `BACKEND_UNAVAILABLE`; the signal's reason */
  static async open(open: OpenDecoder, signal?: AbortSignal): Promise<WorkerGenerator> {
    const { network, context = network.context } = open.decoder
    return await WorkerGenerator.openPieces([{ open }], context - reservedTokens(open.decoder), signal)
  }

  /**
   * Opens a model whose weights are read piece by piece.
   * @throws MurmurError what `open` throws, or what `parts` throws
   */
  static async openPieces(
    parts: Iterable<DecoderPiece> | AsyncIterable<DecoderPiece>,
    context: number,
    signal?: AbortSignal,
  ): Promise<WorkerGenerator> {
    return new WorkerGenerator(await openThread(parts, signal), context)
  }

  get isOpen(): boolean {
    return this.#thread.calls.isOpen
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    const left = new AbortController()
    const start = (output: ReadableStreamDefaultController<GeneratedToken>): void => {
      // The thread goes on for a moment after the reader has left, and nothing may be pushed then.
      const onToken = (token: GeneratedToken) => left.signal.aborted || output.enqueue(token)
      this.#thread.calls.call('generate', init, onToken, left.signal).then(
        () => left.signal.aborted || output.close(),
        error => output.error(error),
      )
    }
    yield* pushed({ start, leave: () => left.abort() }, signal)
  }

  async review(
    tokens: readonly number[],
    first: number,
    signal: AbortSignal,
    adapter?: string,
  ): Promise<readonly ReviewedToken[]> {
    signal.throwIfAborted()
    return await abortable(this.#thread.calls.call('review', tokens, first, signal, adapter), signal)
  }

  forget(): void {
    void this.#thread.calls.call('forget')
  }

  async close(): Promise<void> {
    await this.#thread.close()
  }
}

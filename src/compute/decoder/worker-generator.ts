import { MessageChannel, type Worker } from 'node:worker_threads'
import { errorFromData } from '../../core/errors.ts'
import { pushed } from '../../core/pushed.ts'
import type { GeneratedToken, GenerationInit, ReviewedToken, TokenGenerator } from '../generate/token-generator.ts'
import { reservedTokens } from './decoder.ts'
import { endThread, openThread, threadEnded } from './thread.ts'
import type { DecoderPiece, DecoderQuestion, DecoderReply, DecoderRequest, OpenDecoder } from './worker-protocol.ts'

/** A `CachedGenerator` in a thread of its own, so that the caller's thread stays free for the network. */
export class WorkerGenerator implements TokenGenerator {
  readonly context: number
  readonly #worker: Worker

  private constructor(worker: Worker, context: number) {
    this.#worker = worker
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
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
    const entry = new URL(`./worker.${extension}`, import.meta.url)
    return new WorkerGenerator(await openThread(entry, parts, signal), context)
  }

  get isOpen(): boolean {
    return this.#worker.threadId !== -1
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    yield* this.#ask<GeneratedToken>({ generate: init }, signal)
  }

  async review(
    tokens: readonly number[],
    first: number,
    signal: AbortSignal,
    adapter?: string,
  ): Promise<readonly ReviewedToken[]> {
    const question = { review: tokens, first, adapter }
    for await (const all of this.#ask<readonly ReviewedToken[]>(question, signal)) return all
    throw threadEnded()
  }

  forget(): void {
    this.#worker.postMessage('forget' satisfies DecoderRequest)
  }

  async close(): Promise<void> {
    await endThread(this.#worker)
  }

  async *#ask<T>(question: DecoderQuestion, signal: AbortSignal): AsyncGenerator<T> {
    // A thread that has ended would drop the request, and the port would never close.
    if (!this.isOpen) throw threadEnded()
    const { port1: own, port2: port } = new MessageChannel()
    let isOver = false
    const start = (output: ReadableStreamDefaultController<T>) => {
      own.on('message', (reply: DecoderReply<T>) => {
        if (isOver) return // a closed port still delivers what it had received
        isOver = !reply || 'error' in reply
        if (!reply) output.close()
        else if ('error' in reply) output.error(errorFromData(reply.error))
        else output.enqueue(reply.item)
      })
      own.on('close', () => {
        if (!isOver) output.error(threadEnded())
      })
      this.#worker.postMessage({ ...question, port } satisfies DecoderRequest, [port])
    }
    const leave = () => {
      isOver = true
      own.close()
    }
    yield* pushed<T>({ start, leave }, signal)
  }
}

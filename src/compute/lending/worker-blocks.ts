import type { Worker } from 'node:worker_threads'
import type { BlockStep, LentBlocks } from '../../core/lent-blocks.ts'
import { endThread, openThread, threadEnded } from '../decoder/thread.ts'
import type { BlocksPiece } from '../decoder/worker-protocol.ts'
import { RemoteBlocks } from './block-calls.ts'

/** Computes the blocks that this peer lends to another machine, in a thread of their own. */
export class WorkerBlocks implements LentBlocks {
  readonly #worker: Worker
  readonly #blocks: RemoteBlocks

  private constructor(worker: Worker) {
    this.#worker = worker
    this.#blocks = new RemoteBlocks(worker)
  }

  /**
   * Starts the thread, and gives it the blocks.
   * @param parts groups of consecutive blocks, in their order
   * @throws MurmurError `BACKEND_UNAVAILABLE`; `USAGE` if the system does not provide the memory; the signal's reason
   */
  static async open(
    parts: Iterable<BlocksPiece> | AsyncIterable<BlocksPiece>,
    signal: AbortSignal,
  ): Promise<WorkerBlocks> {
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
    const entry = new URL(`./worker.${extension}`, import.meta.url)
    return new WorkerBlocks(await openThread(entry, parts, signal))
  }

  async run(step: BlockStep): Promise<Float32Array> {
    if (this.#worker.threadId === -1) throw threadEnded() // a thread that has ended would drop the request
    return await this.#blocks.run(step)
  }

  async close(): Promise<void> {
    await endThread(this.#worker)
  }
}

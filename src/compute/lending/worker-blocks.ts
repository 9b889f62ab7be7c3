import type { LentBlocks } from '../../core/model/lent-blocks.ts'
import { openThread } from '../decoder/thread.ts'
import type { BlocksPiece } from '../decoder/worker-protocol.ts'

/** The blocks that this peer lends to another machine, in a thread of their own. */
export interface WorkerBlocks extends LentBlocks {
  close(): Promise<void>
}

/**
 * Starts the thread, and gives it the blocks.
 * @param parts groups of consecutive blocks, in their order
 * @throws MurmurError `BACKEND_UNAVAILABLE`; `USAGE` if the system does not provide the memory; the signal's reason
 */
export async function openWorkerBlocks(
  parts: Iterable<BlocksPiece> | AsyncIterable<BlocksPiece>,
  signal: AbortSignal,
): Promise<WorkerBlocks> {
  const { calls, close } = await openThread(parts, signal)
  return { run: step => calls.call('run', step), close }
}

import type { Tensor } from 'onnxruntime-node'
import type { NativeSession } from './runtime.ts'

/**
 * After a run, onnxruntime-node copies every output into new memory, also those that the run has written to given
 * memory, such as all gradients of a step. It copies them in order, and throws at one that is not a tensor. So a graph
 * that writes to given memory gets such an output, an empty sequence with this name, as its first.
 */
export const COPY_BARRIER = 'copy-barrier'

/** Runs a graph with a copy barrier, which writes all its outputs to the memory of `fetches`. */
export async function runInPlace(
  native: NativeSession,
  feeds: Readonly<Record<string, Tensor>>,
  fetches: Readonly<Record<string, Tensor>>,
): Promise<void> {
  try {
    await native.run(feeds, { [COPY_BARRIER]: null, ...fetches })
  } catch (error) {
    if (!isAtBarrier(error)) throw error
  }
}

/** Whether a run succeeded, and then failed to copy the barrier. */
export const isAtBarrier = (error: unknown): boolean =>
  (error as Error).message.startsWith('Non tensor type is temporarily not supported')

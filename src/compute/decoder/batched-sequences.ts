import { keyValueBytes } from './network.ts'
import { networkOf } from './network-of.ts'
import type { WritingModel } from './open-generator.ts'

/**
 * The memory for a batch's KV cache. It does not depend on the machine, because a batch's size can change the rounding,
 * and sites compare their scores.
 */
const CACHE_BYTES = 2 ** 30

/** The KV cache's bytes per token in Llama 3 8B, which are assumed for architectures that only PyTorch knows. */
const USUAL_TOKEN_BYTES = 2 ** 18

/** Returns how many sequences to generate at a time, at most `most`. */
export function batchedSequences(
  { settings, model }: Pick<WritingModel, 'settings' | 'model'>,
  context: number,
  most: number,
): number {
  const network = networkOf(settings, model.vocabulary)
  const fitting = CACHE_BYTES / (context * (network ? keyValueBytes(network) : USUAL_TOKEN_BYTES))
  return Math.max(1, Math.min(most, Math.floor(fitting)))
}

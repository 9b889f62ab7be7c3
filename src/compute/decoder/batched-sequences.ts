import { keyValueBytes } from './network.ts'
import { networkOf } from './network-of.ts'
import type { WritingModel } from './open-generator.ts'

/** Fixed, because a batch's size can change the rounding, and sites compare their scores. */
const CACHE_BYTES = 2 ** 30

/** That of Llama 3 8B, for architectures that only PyTorch knows. */
const USUAL_TOKEN_BYTES = 2 ** 18

/** How many of `most` sequences to generate at a time. */
export function batchedSequences(
  { settings, model }: Pick<WritingModel, 'settings' | 'model'>,
  context: number,
  most: number,
): number {
  const network = networkOf(settings, model.vocabulary)
  const fitting = CACHE_BYTES / (context * (network ? keyValueBytes(network) : USUAL_TOKEN_BYTES))
  return Math.max(1, Math.min(most, Math.floor(fitting)))
}

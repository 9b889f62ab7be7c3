import type { Batch } from '../../engine/engine.ts'
import type { Example } from './encode-conversation.ts'

/** Puts examples of any lengths into a batch, one after the other without padding. */
export function exampleBatch(examples: readonly Example[]): Batch {
  return {
    tokens: Int32Array.from(examples.flatMap(({ tokens }) => tokens)),
    trained: Int32Array.from(
      examples.flatMap(({ trained }) => trained),
      Number,
    ),
    sizes: Int32Array.from(examples, ({ tokens }) => tokens.length),
  }
}

export function examplesIn({ tokens, trained, sizes }: Batch): Example[] {
  let end = 0
  return Array.from(sizes!, size => {
    end += size
    return {
      tokens: [...tokens!.subarray(end - size, end)],
      trained: Array.from(trained!.subarray(end - size, end), Boolean),
    }
  })
}

/** Returns a batch's examples. In a batch of windows of text, each window is one, all of whose tokens are trained. */
export function examplesOf(batch: Batch, context: number): Example[] {
  const { inputs, targets } = batch
  if (!inputs) return examplesIn(batch)
  return Array.from({ length: inputs.length / context }, (_, row) => {
    const tokens = [inputs[row * context]!, ...targets!.subarray(row * context, (row + 1) * context)]
    return { tokens, trained: tokens.map(() => true) }
  })
}

/** The tokens that the loss of a batch of examples counts; undefined for other batches. */
export function trainedTokens({ tokens, trained }: Batch): number[] | undefined {
  return trained && [...tokens!].filter((_, i) => trained[i])
}

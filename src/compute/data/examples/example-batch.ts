import type { Batch } from '../../engine/engine.ts'
import { type Example, type Sequence, sequencesOf } from './example.ts'

/** Marks in a batch's `trained` the first token of an example's further sequence, which is never trained. */
const CUT = -1

/** Puts examples of any lengths into a batch, one after the other without padding. */
export function exampleBatch(examples: readonly Example[]): Batch {
  return {
    tokens: Int32Array.from(examples.flatMap(({ tokens }) => tokens)),
    trained: Int32Array.from(
      examples.flatMap(({ trained, cuts = [] }) => {
        const marks = trained.map(Number)
        for (const at of cuts) marks[at] = CUT
        return marks
      }),
    ),
    sizes: Int32Array.from(examples, ({ tokens }) => tokens.length),
  }
}

export function examplesIn({ tokens, trained, sizes }: Batch): Example[] {
  let end = 0
  return Array.from(sizes!, size => {
    end += size
    const marks = [...trained!.subarray(end - size, end)]
    return {
      tokens: [...tokens!.subarray(end - size, end)],
      trained: marks.map(mark => mark > 0),
      ...(marks.includes(CUT) && { cuts: marks.flatMap((mark, at) => (mark === CUT ? at : [])) }),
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

/** Returns the sequences of all of a batch's examples. */
export const sequencesIn = (batch: Batch): Sequence[] => examplesIn(batch).flatMap(sequencesOf)

/** The tokens that the loss of a batch of examples counts; undefined for other batches. */
export function trainedTokens({ tokens, trained }: Batch): number[] | undefined {
  return trained && [...tokens!].filter((_, i) => trained[i]! > 0)
}

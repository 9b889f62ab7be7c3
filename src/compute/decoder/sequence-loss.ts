import type { Sequence } from '../data/examples/example.ts'
import { withProbability } from '../generate/probabilities.ts'
import type { Decoder } from './decoder.ts'

/** The number of tokens whose logits are in memory at a time. */
const PIECE = 64

/** The tokens of a text, or an example. Of an example, only the trained tokens are scored. */
export type ScoredSequence = Int32Array | Sequence

/**
 * Returns a model's mean loss on texts, in nats per token. Each token is predicted from all before it.
 * @param sequences the tokens of each text, at most one more than the decoder's context
 * @param onProgress called with the fraction that is done
 */
export async function sequenceLoss(
  decoder: Decoder,
  sequences: readonly ScoredSequence[],
  signal: AbortSignal,
  onProgress?: (done: number) => void,
): Promise<number> {
  const examples = sequences.map(asExample)
  const total = examples.reduce((sum, { trained }) => sum + trained.slice(1).filter(Boolean).length, 0)
  let sum = 0
  let count = 0
  for (const { tokens: sequence, trained } of examples) {
    for (let done = 0; done < sequence.length - 1; done += PIECE) {
      signal.throwIfAborted()
      const tokens = Int32Array.from(sequence.slice(done, Math.min(done + PIECE, sequence.length - 1)))
      const logits = await decoder.run({ first: 0, lengths: [done], tokens, wanted: Int32Array.from(tokens.keys()) })
      for (const i of tokens.keys()) {
        if (!trained[done + i + 1]) continue
        const row = logits.subarray(i * decoder.vocabulary, (i + 1) * decoder.vocabulary)
        sum -= withProbability(row, sequence[done + i + 1]!).logProbability
        count++
      }
      onProgress?.(count / total)
    }
  }
  return sum / total
}

export const asExample = (sequence: ScoredSequence): Sequence =>
  'trained' in sequence ? sequence : { tokens: [...sequence], trained: Array.from(sequence, () => true) }

import { examplesIn } from '../data/examples/example-batch.ts'
import type { Batch } from '../engine/engine.ts'

const SHORT = [32, 64, 96, 128, 192]

/** The lengths to which sequences are padded, ascending. Each is compiled, and all stages know them from the run alone. */
export function sequenceLengths(context: number): number[] {
  const lengths = SHORT.filter(length => length < context)
  for (let length = 256; length < context; length *= 2) lengths.push(length)
  return [...lengths, context]
}

/**
 * One micro-batch for each example. Causal attention hides padding at the end, so later stages need neither masks nor positions. The
 * weights make the mean of their losses that of all trained tokens.
 */
export function exampleSequences(batch: Batch, lengths: readonly number[]): Batch[] {
  const examples = examplesIn(batch).map(({ tokens, trained }) => ({
    tokens,
    rows: trained.slice(1).flatMap((counts, row) => (counts ? [row] : [])),
  }))
  const weight = examples.length / examples.reduce((sum, { rows }) => sum + rows.length, 0)
  return examples.map(({ tokens, rows }) => {
    const time = lengths.find(length => length >= tokens.length - 1)!
    const count = [8, ...lengths].find(length => length >= rows.length)!
    return {
      inputs: padded(tokens.slice(0, -1), time),
      rows: padded(rows, count),
      targets: padded(
        rows.map(row => tokens[row + 1]!),
        count,
      ),
      weights: new Float32Array(count).fill(weight, 0, rows.length),
    }
  })
}

const padded = (values: readonly number[], length: number): Int32Array =>
  Int32Array.from({ length }, (_, i) => values[i] ?? 0)

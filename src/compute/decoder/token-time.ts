import { median } from '../../core/math/median.ts'
import type { Decoder } from './decoder.ts'

const PROMPT = 32
const TOKENS = 12

/** Measures the median milliseconds that a decoder takes for the next token of a short text. */
export async function tokenTime(decoder: Decoder, signal: AbortSignal): Promise<number> {
  const length = Math.min(PROMPT, decoder.context - TOKENS)
  const tokens = Int32Array.from({ length }, (_, i) => (37 * i) % decoder.vocabulary)
  await decoder.run({ first: 0, lengths: [0], tokens })
  const times: number[] = []
  for (let i = 0; i < TOKENS; i++) {
    signal.throwIfAborted()
    const start = performance.now()
    await decoder.run({ first: 0, lengths: [length + i], tokens: Int32Array.of(i) })
    times.push(performance.now() - start)
  }
  return median(times)
}

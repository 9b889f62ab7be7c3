import type { SecretRandom } from '../../core/math/secret-random.ts'
import type { BatchSource } from '../data/batches.ts'
import type { Examples } from '../data/open-data.ts'

/**
 * Returns batches for DP-SGD, to which each example belongs independently with probability `rate`. Their size varies,
 * and can be 0. The accountant's guarantee holds only for this way of drawing, and only as long as nobody knows which
 * examples were drawn.
 */
export function poissonBatches(
  { examples, close }: { examples: Examples; close(): void },
  rate: number,
  random: SecretRandom,
): BatchSource {
  return {
    next: () => examples.batch(draw(examples.count, rate, random)),
    // A restart draws anew: to repeat a batch with other noise would reveal more than the accountant knows.
    save: () => [0, 0, 0, 0],
    restore: () => {},
    close,
  }
}

/** Draws the indices of a batch by jumping from one to the next: the gaps have a geometric distribution. */
function draw(count: number, rate: number, random: SecretRandom): number[] {
  const drawn: number[] = []
  const gap = () => (rate === 1 ? 0 : Math.floor(Math.log(random.next()) / Math.log1p(-rate)))
  for (let index = gap(); index < count; index += 1 + gap()) drawn.push(index)
  return drawn
}

import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { type LongSource, pagesOf, readRange } from '../../core/long-vector.ts'
import { addScaled, sumOfSquares } from '../../core/vector.ts'
import { lossOf, type ModelState } from '../../run/checkpoint/model-state.ts'

/** Parameters are clearly worse than others with so many times their loss. */
const CLEARLY = 1.05

/** Training on from a model keeps this cosine to it, and grows it at most so much. */
const RELATED = { cosine: 0.2, growth: 10 }

interface VetInit {
  own: ModelState
  /** Its own model then fits that data best, so a higher loss alone is no evidence. */
  hasOwnData: boolean
  /** Whether an unrelated model that cannot be measured fails. */
  needsProof: boolean
  /** Whether a group has trained on without the holder. Its lead is then only in its own step count, so the loss decides. */
  isContested?: boolean
}

/**
 * Checks a model for which only its holder vouches. Leaves any parameters in the trainer.
 * @returns what is wrong with it
 */
export async function objectionTo(
  trainer: PeerTrainer,
  theirs: LongSource,
  { own, hasOwnData, needsProof, isContested }: VetInit,
  signal: AbortSignal,
): Promise<string | undefined> {
  const isRelated = hasOwnData && (await areRelated(own.parameters, theirs))
  if (isRelated && !isContested) return undefined
  const before = await lossOf(trainer, own, signal)
  const after = await lossOf(trainer, { ...own, parameters: theirs }, signal)
  if (before === undefined || after === undefined)
    return needsProof && !isRelated ? 'they are unrelated to its own' : undefined
  if (after <= CLEARLY * before + ((hasOwnData && trainer.description.lossTolerance) || 0)) return undefined
  return `the loss on local data is ${after.toFixed(2)} with the swarm's and ${before.toFixed(2)} with its own`
}

async function areRelated(own: LongSource, theirs: LongSource): Promise<boolean> {
  let [a, b, apart] = [0, 0, 0]
  for await (const [offset, page] of pagesOf(own)) {
    const other = new Float32Array(page.length)
    await readRange(theirs, offset, other)
    a += sumOfSquares(page)
    b += sumOfSquares(other)
    addScaled(other, page, -1)
    apart += sumOfSquares(other)
  }
  return a === 0 || ((a + b - apart) / 2 > RELATED.cosine * Math.sqrt(a * b) && b < RELATED.growth ** 2 * a)
}

import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { type LongSource, pagesOf, readRange } from '../../core/vectors/long-vector.ts'
import { addScaled, sumOfSquares } from '../../core/vectors/vector.ts'
import { lossOf, type ModelState } from '../../run/checkpoint/model-state.ts'

/** A model is clearly worse than another if its loss is more than this many times as high. */
const CLEARLY = 1.05

/** A model that was trained on from another has more than this cosine to it, and less than `growth` times its norm. */
const RELATED = { cosine: 0.2, growth: 10 }

interface VetInit {
  own: ModelState
  /**
   * Whether the site has data of its own. Its own model then fits that data best, so a higher loss alone is no
   * evidence.
   */
  hasOwnData: boolean
  /** Whether an unrelated model is refused when its loss cannot be measured. */
  needsProof: boolean
  /**
   * Whether a group has trained on without the model's holder. Only the holder's own step count then says that it is
   * ahead, so the loss decides.
   */
  isContested?: boolean
}

/**
 * Checks a model for which only its holder vouches, before this site adopts it. The check may leave either model in the
 * trainer, so the caller must then set the one that it wants.
 * @returns what is wrong with the model; undefined if it passes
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

/** Whether `theirs` could have been trained on from `own`, judged by their cosine and their norms. */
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

import type { Answerer, LargerModels } from '../../compute/generate/larger-models.ts'
import type { GenerationInit, ReviewedToken } from '../../compute/generate/token-generator.ts'

/**
 * The margin, in nats, from which a larger model disagrees clearly: it prefers its own token by that much to any other.
 * Below it, both are good ways to go on.
 */
const CLEARLY = 1

/** What a larger model makes of a complete answer. */
export interface Checked {
  by: Answerer
  /** The answer from its beginning on, as it should be; undefined if it is good. */
  correction?: number[]
}

/**
 * Lets a larger model read an answer in one pass. From the first token with which it clearly disagrees, it writes the
 * answer anew.
 * @param init the options with which the answer was written
 * @param isLast called with each token of a correction; returns whether that is complete
 * @throws as `LargerModels.review` does
 */
export async function checkAnswer(
  larger: LargerModels,
  init: GenerationInit,
  answer: readonly number[],
  isLast: (token: number) => boolean,
  signal: AbortSignal,
): Promise<Checked> {
  const { prompt } = init
  const { by, tokens } = await larger.review([...prompt, ...answer], prompt.length, signal)
  const wrong = tokens.findIndex((token, i) => disagrees(token, answer[i]!))
  if (wrong < 0) return { by }
  const correction: number[] = []
  for await (const token of writeAnew(larger, init, answer.slice(0, wrong), tokens[wrong]!.best, signal)) {
    correction.push(token)
    if (isLast(token)) break
  }
  return { by, correction }
}

/** Yields all tokens of a corrected answer: the `good` ones, then `next`, then what a larger model generates. */
async function* writeAnew(
  larger: LargerModels,
  init: GenerationInit,
  good: readonly number[],
  next: number,
  signal: AbortSignal,
): AsyncGenerator<number> {
  yield* good
  if (init.ends?.includes(next)) return
  yield next
  const prompt = [...init.prompt, ...good, next]
  const end = Math.min(init.prompt.length + init.count, larger.context)
  for await (const { token } of larger.generate({ ...init, prompt, count: end - prompt.length }, signal)) yield token
}

function disagrees({ best, margin }: ReviewedToken, token: number): boolean {
  return best !== token && margin >= CLEARLY
}

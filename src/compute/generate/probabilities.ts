import { topK } from '../../core/vectors/top-k.ts'
import { mostProbable, relativeProbabilities, sum } from './sampler.ts'
import type { GeneratedToken, ReviewedToken } from './token-generator.ts'

/** Returns a token with the log-probability that the logits give it, and with the most probable alternatives. */
export function withProbability(logits: Float32Array, token: number, alternatives = 0): GeneratedToken {
  const best = mostProbable(logits)
  const weights = relativeProbabilities(logits, logits[best]!)
  const normalizer = logits[best]! + Math.log(sum(weights))
  const of = (index: number) => ({ token: index, logProbability: logits[index]! - normalizer })
  const likely = new Uint32Array(Math.min(alternatives, weights.length))
  topK(weights, likely)
  const ranked = [...likely].sort((a, b) => logits[b]! - logits[a]!)
  return { ...of(token), margin: marginOf(logits, best), alternatives: ranked.map(of) }
}

export function reviewed(logits: Float32Array, token: number): ReviewedToken {
  const { logProbability, margin } = withProbability(logits, token)
  return { best: mostProbable(logits), logProbability, margin }
}

/** Returns how far the greatest logit is above the next one. */
function marginOf(logits: Float32Array, best: number): number {
  let second = Number.NEGATIVE_INFINITY
  for (let i = 0; i < logits.length; i++) {
    const logit = logits[i]!
    if (logit > second && logit <= logits[best]! && i !== best) second = logit
  }
  return logits[best]! - second
}

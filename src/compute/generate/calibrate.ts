import type { ConfidenceCurve } from './confidence.ts'
import type { TokenGenerator } from './token-generator.ts'

/**
 * Returns the ascending values nearest to the given ones by least squares (isotonic regression): neighbours that
 * descend are replaced by their mean (Ayer et al. 1955).
 */
export function isotonic(values: readonly number[]): number[] {
  const blocks: { mean: number; size: number }[] = []
  for (const value of values) {
    let last = { mean: value, size: 1 }
    while (blocks.length > 0 && blocks.at(-1)!.mean >= last.mean) last = joined(blocks.pop()!, last)
    blocks.push(last)
  }
  return blocks.flatMap(({ mean, size }) => Array<number>(size).fill(mean))
}

function joined(a: { mean: number; size: number }, b: { mean: number; size: number }) {
  const size = a.size + b.size
  return { mean: (a.mean * a.size + b.mean * b.size) / size, size }
}

export interface CalibrateInit {
  /** Beginnings of texts like those that will be asked for. */
  prompts: readonly (readonly number[])[]
  /** The most tokens in each answer. */
  count: number
  /** See `GenerationInit`. */
  ends?: readonly number[]
}

/** The most points in a curve. */
const POINTS = 24
/** The number of steps between the quantiles at which the answers' least margins are recorded. */
const SHARES = 20

/** An answer's token: how clearly the small model preferred it, and whether it is the larger one's choice too. */
export interface Judged {
  margin: number
  isAgreed: boolean
}

/**
 * Measures how well a small model's confidence predicts that a larger one agrees, which tells when to escalate a
 * request. The small model answers the prompts, and the larger one scores those answers.
 * @throws what the models throw; the signal's reason
 */
export async function calibrate(
  small: Pick<TokenGenerator, 'generate'>,
  larger: Pick<TokenGenerator, 'review'>,
  { prompts, ...init }: CalibrateInit,
  signal: AbortSignal,
): Promise<ConfidenceCurve> {
  const judged = async (prompt: readonly number[]): Promise<Judged[]> => {
    const answer = []
    for await (const token of small.generate({ ...init, prompt, temperature: 0, seed: 0 }, signal)) answer.push(token)
    if (answer.length === 0) return []
    const reviewed = await larger.review([...prompt, ...answer.map(({ token }) => token)], prompt.length, signal)
    return answer.map(({ margin, token }, i) => ({ margin, isAgreed: reviewed[i]!.best === token }))
  }
  const answers = await Promise.all(prompts.map(judged))
  return curveOf(answers.filter(({ length }) => length > 0))
}

export function curveOf(answers: readonly Judged[][]): ConfidenceCurve {
  const tokens = answers.flat().toSorted((a, b) => a.margin - b.margin)
  const count = Math.min(POINTS, tokens.length)
  const cut = (i: number) => Math.round((i / count) * tokens.length)
  const groups = Array.from({ length: count }, (_, i) => tokens.slice(cut(i), cut(i + 1)))
  const least = answers.map(answer => Math.min(...answer.map(({ margin }) => margin))).toSorted((a, b) => a - b)
  return {
    margins: groups.map(group => mean(group.map(({ margin }) => margin))),
    agreement: isotonic(groups.map(group => mean(group.map(({ isAgreed }) => Number(isAgreed))))),
    least: Array.from({ length: SHARES + 1 }, (_, i) => least[Math.round((i / SHARES) * (least.length - 1))]!),
  }
}

/** Returns the mean, rounded to four decimals because people may read the curve. */
function mean(values: readonly number[]): number {
  return Math.round((1e4 * values.reduce((sum, value) => sum + value, 0)) / values.length) / 1e4
}

import type { Example } from '../data/examples/encode-conversation.ts'
import type { ExampleSet } from '../data/examples/example-set.ts'
import type { Tokenizer } from '../data/tokenizer.ts'
import type { TokenGenerator } from './token-generator.ts'

export interface AnsweringModel {
  generator: TokenGenerator
  tokenizer: Tokenizer
  ends: readonly number[]
}

export interface ExampleScore {
  /** Mean over the tokens of the answers, in nats. */
  loss: number
  tokens: number
  bytesPerToken: number
  examples: number
  metrics: {
    /** Share of those tokens that the model finds most probable. */
    accuracy: number
    /** Share of the examples whose answers greedy decoding all reproduces, but for white space around them. */
    exactMatch: number
  }
}

/** Measures every example of a set. @param onExample called with the number that are done */
export async function scoreExamples(
  model: AnsweringModel,
  set: Pick<ExampleSet, 'sizes' | 'at'>,
  signal: AbortSignal,
  onExample?: (done: number) => void,
): Promise<ExampleScore> {
  const sums = { loss: 0, tokens: 0, bytes: 0, right: 0, exact: 0 }
  const examples = set.sizes.length
  for (let index = 0; index < examples; index++) {
    let isExact = true
    for (const { prompt, answer } of answersOf(set.at(index))) {
      const reviewed = await model.generator.review([...prompt, ...answer], prompt.length, signal)
      const best = reviewed.map(each => each.best)
      sums.loss -= reviewed.reduce((sum, { logProbability }) => sum + logProbability, 0)
      sums.tokens += answer.length
      sums.bytes += model.tokenizer.byteLength(answer)
      sums.right += answer.filter((token, i) => token === best[i]).length
      isExact &&= await reproduces(model, { prompt, answer, best }, signal)
    }
    sums.exact += Number(isExact)
    onExample?.(index + 1)
  }
  const { loss, tokens, bytes, right, exact } = sums
  return {
    loss: loss / tokens,
    tokens,
    bytesPerToken: bytes / tokens,
    examples,
    metrics: { accuracy: right / tokens, exactMatch: exact / examples },
  }
}

interface Answer {
  prompt: number[]
  answer: number[]
}

/** Each run of trained tokens, with all tokens before it. */
export function answersOf({ tokens, trained }: Example): Answer[] {
  return trained.flatMap((isTrained, start) => {
    if (!isTrained || trained[start - 1]) return []
    const end = trained.indexOf(false, start)
    return { prompt: tokens.slice(0, start), answer: tokens.slice(start, end < 0 ? undefined : end) }
  })
}

/**
 * Up to its first wrong token, greedy decoding is what one pass over the right answer has shown. It has to be run only where other tokens
 * may still spell the same text.
 */
async function reproduces(
  model: AnsweringModel,
  { prompt, answer, best }: Answer & { best: number[] },
  signal: AbortSignal,
): Promise<boolean> {
  const wrong = answer.findIndex((token, i) => token !== best[i])
  if (wrong < 0) return true
  const expected = textOf(model, answer)
  const begun = textOf(model, best.slice(0, wrong + 1)).replace(/\ufffd+$/, '')
  return expected.startsWith(begun) && (await greedyAnswer(model, prompt, 2 * answer.length + 4, signal)) === expected
}

/** @param most tokens */
export async function greedyAnswer(
  model: AnsweringModel,
  prompt: readonly number[],
  most: number,
  signal: AbortSignal,
): Promise<string> {
  const { generator, ends } = model
  const count = Math.min(most, generator.context - prompt.length)
  return textOf(
    model,
    await Array.fromAsync(
      generator.generate({ prompt, count, ends, temperature: 0, seed: 0 }, signal),
      ({ token }) => token,
    ),
  )
}

const textOf = ({ tokenizer, ends }: AnsweringModel, tokens: readonly number[]): string =>
  tokenizer.decode(tokens.filter(token => !ends.includes(token))).trim()

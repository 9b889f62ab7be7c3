import { type Answer, answersOf, answerText } from '../data/examples/answers.ts'
import type { ExampleSet } from '../data/examples/example-set.ts'
import { textBytes } from '../data/text-format.ts'
import { type AnsweringModel, generateAnswer } from './generated-answers.ts'

export interface ExampleScore {
  /** Mean over the tokens of the answers, in nats. */
  loss: number
  tokens: number
  bytesPerToken: number
  examples: number
  /** Of each example; its loss is the sum over its tokens. */
  each: { loss: number; isExact: boolean }[]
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
  const each: ExampleScore['each'] = []
  for (let index = 0; index < examples; index++) {
    let isExact = true
    const lossBefore = sums.loss
    for (const { prompt, answer } of answersOf(set.at(index))) {
      const reviewed = await model.generator.review([...prompt, ...answer], prompt.length, signal)
      const best = reviewed.map(each => each.best)
      sums.loss -= reviewed.reduce((sum, { logProbability }) => sum + logProbability, 0)
      sums.tokens += answer.length
      sums.bytes += textBytes(model.tokenizer, answer, model.ends)
      sums.right += answer.filter((token, i) => token === best[i]).length
      isExact &&= await reproduces(model, { prompt, answer, best }, signal)
    }
    sums.exact += Number(isExact)
    each.push({ loss: sums.loss - lossBefore, isExact })
    onExample?.(index + 1)
  }
  const { loss, tokens, bytes, right, exact } = sums
  return {
    loss: loss / tokens,
    tokens,
    bytesPerToken: bytes / tokens,
    examples,
    each,
    metrics: { accuracy: right / tokens, exactMatch: exact / examples },
  }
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
  const expected = answerText(model, answer)
  const begun = answerText(model, best.slice(0, wrong + 1)).replace(/\ufffd+$/, '')
  return expected.startsWith(begun) && (await generateAnswer(model, { prompt, answer }, signal)).text === expected
}

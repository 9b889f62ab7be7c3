import { textBytes } from '../data/chat/text-format.ts'
import { type Answer, answersOf, answerText } from '../data/examples/answers.ts'
import type { ExampleSet } from '../data/examples/example-set.ts'
import { type AnsweringModel, type GeneratedAnswer, generateAnswers, generatesExactly } from './generated-answers.ts'

export interface ExampleScore {
  /** The mean loss over the tokens of the answers, in nats. */
  loss: number
  tokens: number
  bytesPerToken: number
  examples: number
  /** The result of each example. Its loss is the sum over its answers' tokens. */
  each: { loss: number; isExact: boolean }[]
  /** The generated answers, in the order of `samples`. */
  answers: GeneratedAnswer[]
  metrics: {
    /** The share of the answers' tokens that the model finds most probable. */
    accuracy: number
    /** The share of the examples in which greedy decoding reproduces every answer, ignoring white space around it. */
    exactMatch: number
  }
}

interface ScoreInit {
  /** The indices of the examples whose last answers are generated. @default none */
  samples?: readonly number[]
  /** The number of sequences that the generator has room for. @default 1 */
  sequences?: number
  /**
   * @param done the share of the work that is done
   * @param loss the mean loss of the examples so far
   */
  onProgress?(done: number, loss: number): void
}

/** Scores a model on every example of a set: the loss, the accuracy and exact matches of its answers. */
export async function scoreExamples(
  model: AnsweringModel,
  set: Pick<ExampleSet, 'sizes' | 'at'>,
  signal: AbortSignal,
  { samples = [], sequences = 1, onProgress }: ScoreInit = {},
): Promise<ExampleScore> {
  const sums = { loss: 0, tokens: 0, bytes: 0, right: 0, exact: 0, examples: 0 }
  const examples = set.sizes.length
  const each: ExampleScore['each'] = new Array(examples)
  const answers = new Map<number, GeneratedAnswer>()
  const report = (): void =>
    onProgress?.((sums.examples + answers.size) / (examples + samples.length), sums.loss / sums.tokens)
  const score = async (index: number): Promise<void> => {
    const own = { loss: 0, isExact: true }
    for (const { prompt, answer } of answersOf(set.at(index))) {
      const reviewed = await model.generator.review([...prompt, ...answer], prompt.length, signal)
      const best = reviewed.map(each => each.best)
      own.loss -= reviewed.reduce((sum, { logProbability }) => sum + logProbability, 0)
      own.isExact &&= await reproduces(model, { prompt, answer, best }, signal)
      sums.tokens += answer.length
      sums.bytes += textBytes(model.tokenizer, answer, model.ends)
      sums.right += answer.filter((token, i) => token === best[i]).length
    }
    each[index] = own
    sums.loss += own.loss
    sums.exact += Number(own.isExact)
    sums.examples++
    report()
  }
  const sampled = new Map(samples.map(index => [index, answersOf(set.at(index)).at(-1)!]))
  for (const index of set.sizes.keys()) if (!sampled.has(index)) await score(index)
  // Answers of similar length share a batch, so that they end together.
  const waiting = [...sampled].sort(([, a], [, b]) => b.answer.length - a.answer.length)
  while (waiting.length > 0) {
    const batch = waiting.splice(0, sequences)
    // This leaves each prompt in the KV cache, where generation finds it.
    await Promise.all(batch.map(([index]) => score(index)))
    const generated = await generateAnswers(
      model,
      batch.map(([, wanted]) => wanted),
      signal,
    )
    for (const [i, [index]] of batch.entries()) answers.set(index, generated[i]!)
    report()
  }
  const { tokens, bytes, right, exact } = sums
  return {
    loss: each.reduce((sum, { loss }) => sum + loss, 0) / tokens,
    tokens,
    bytesPerToken: bytes / tokens,
    examples,
    each,
    answers: samples.map(index => answers.get(index)!),
    metrics: { accuracy: right / tokens, exactMatch: exact / examples },
  }
}

/**
 * Returns whether greedy decoding reproduces an answer. Up to its first wrong token, it would produce `best`, which one
 * pass over the right answer has shown. So it is run only where other tokens may still spell the same text.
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
  if (model.ends.includes(best[wrong]!)) return begun === expected
  return expected.startsWith(begun) && (await generatesExactly(model, { prompt, answer }, signal))
}

import { textBytes } from '../data/chat/text-format.ts'
import { answersOf } from '../data/examples/answers.ts'
import type { ExampleSet } from '../data/examples/example-set.ts'
import { exactMatches } from './exact-match.ts'
import { type AnsweringModel, answersTogether, type GeneratedAnswer, generateAnswers } from './generated-answers.ts'
import { reviewAll, reviewGroups } from './review-all.ts'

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
  const { generator } = model
  const sums = { loss: 0, tokens: 0, bytes: 0, right: 0, exact: 0, examples: 0 }
  const examples = set.sizes.length
  const each: ExampleScore['each'] = new Array(examples)
  const answers = new Map<number, GeneratedAnswer>()
  const report = (): void =>
    onProgress?.((sums.examples + answers.size) / (examples + samples.length), sums.loss / sums.tokens)
  const score = async (indices: number[]): Promise<void> => {
    const wanted = indices.flatMap(index => answersOf(set.at(index)).map(answer => ({ ...answer, index })))
    const requests = wanted.map(({ prompt, answer }) => ({ tokens: [...prompt, ...answer], first: prompt.length }))
    const reviews = await reviewAll(generator, requests, signal)
    const reviewed = wanted.map((answer, i) => ({ ...answer, best: reviews[i]!.map(token => token.best) }))
    const matches = await exactMatches(model, reviewed, signal)
    for (const index of indices) each[index] = { loss: 0, isExact: true }
    for (const [i, { index, answer, best }] of reviewed.entries()) {
      const loss = -reviews[i]!.reduce((sum, { logProbability }) => sum + logProbability, 0)
      each[index]!.loss += loss
      each[index]!.isExact &&= matches[i]!
      sums.loss += loss
      sums.tokens += answer.length
      sums.bytes += textBytes(model.tokenizer, answer, model.ends)
      sums.right += answer.filter((token, at) => token === best[at]).length
    }
    sums.exact += indices.filter(index => each[index]!.isExact).length
    sums.examples += indices.length
    report()
  }
  const sampled = new Map(samples.map(index => [index, answersOf(set.at(index)).at(-1)!]))
  const first = set.sizes.keys().filter(index => generator.reviewBatch || !sampled.has(index))
  for (const group of reviewGroups(generator, first, index => set.sizes[index]!)) await score(group)
  // Answers of similar length share a batch, so that they end together.
  const waiting = [...sampled].sort(([, a], [, b]) => b.answer.length - a.answer.length)
  while (waiting.length > 0) {
    const batch = waiting.splice(0, answersTogether(generator, sequences))
    // Without `reviewBatch`, this leaves each prompt in the KV cache, where generation finds it.
    if (!generator.reviewBatch) await Promise.all(batch.map(([index]) => score([index])))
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

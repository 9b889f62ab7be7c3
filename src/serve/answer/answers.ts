import type { GenerationInit } from '../../compute/generate/token-generator.ts'
import type { ConstrainedDecoding } from '../../compute/grammar/constrained-decoding.ts'
import { usage } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { type AnswerTokenizer, withoutPersonalData } from '../escalation/escalation.ts'
import type { Origin } from '../escalation/origin.ts'
import { type AnsweringModel, WrittenAnswer, type WrittenToken } from '../escalation/written-answer.ts'
import type { Prompt, Question } from '../protocol/question.ts'
import { AnswerText, type TextChunk } from './answer-text.ts'

export interface AnswersComponents {
  clock: Clock
  meter: AnswerMeter
  /** Holds answers to a JSON Schema or to tool calls. Absent in browsers. */
  constrained?: ConstrainedDecoding
}

/** Is told of each token and of the end of each answer, for metrics. */
export interface AnswerMeter {
  token(token: WrittenToken): void
  end(origin: Origin): void
}

export interface AnswersInit {
  question: Question
  /** The seed for a request that has none. */
  seed: number
  /** The most tokens of an answer, whatever the request says. */
  longest: number
}

/** Some text of an answer, or its end. `choice` is the answer's index among all of one request. */
export type AnswerEvent = ({ type: 'text'; choice: number } & TextChunk) | ({ type: 'end'; choice: number } & AnswerEnd)

interface AnswerEnd {
  reason: 'stop' | 'length'
  /** The number of tokens that were generated. */
  tokens: number
  origin: Origin
  /** The whole text as a larger model has it, if it disagrees. */
  correction: string | undefined
}

/** The probabilities given to the tokens of a correction, which comes without any. */
const UNMEASURED = { logProbability: 0, margin: 0, alternatives: [] }

/**
 * Generates all answers to a request, one after the other, so that together they take one place in the queue.
 * @throws the signal's reason
 */
export async function* answers(
  components: AnswersComponents,
  { question, seed, longest }: AnswersInit,
  signal: AbortSignal,
): AsyncGenerator<AnswerEvent> {
  const { choices, sampling, alternatives = 0 } = question
  const model = withoutPersonalData({ ...question.model, generator: generatorFor(question, components) })
  for (const [i, { tokens: prompt, text, continues }] of question.prompts.entries()) {
    const count = Math.min(question.count ?? roomAfter(prompt, model), longest)
    for (let j = 0; j < choices; j++) {
      // Answers to one prompt differ by their seeds.
      const init = { ...sampling, prompt, count, seed: (question.seed ?? seed) + j, alternatives, ends: model.ends }
      yield* answer({ ...components, model }, i * choices + j, init, { ...question, text, continues }, signal)
    }
  }
}

function generatorFor(
  { model, constraint }: Question,
  { constrained }: AnswersComponents,
): AnsweringModel['generator'] {
  if (!constraint) return model.generator
  if (!constrained) throw usage('`response_format` and `tools` need `murmur serve`')
  return {
    context: model.generator.context,
    generate: (init, signal) => constrained.generate(model, constraint, init, signal),
  }
}

/**
 * Returns the length of an answer that its request does not limit: as many tokens as fit the local model, or the larger
 * one that reads the prompt.
 */
function roomAfter({ length }: readonly number[], { escalation, generator }: AnsweringModel): number {
  return (length < generator.context ? generator.context : escalation!.larger.context) - length
}

async function* answer(
  { clock, meter, model }: AnswersComponents & { model: AnsweringModel & { tokenizer: AnswerTokenizer } },
  choice: number,
  init: GenerationInit,
  { escalate, stops, text: asked, continues }: Question & Omit<Prompt, 'tokens'>,
  signal: AbortSignal,
): AsyncGenerator<AnswerEvent> {
  const emptyText = () => new AnswerText(model.tokenizer.decoder(continues ? init.prompt.at(-1) : undefined), stops)
  const text = emptyText()
  const answer = new WrittenAnswer({ clock, model }, init, { mode: escalate, text: asked })
  let tokens = 0
  for await (const token of answer.tokens(signal)) {
    tokens++
    meter.token(token)
    const part = text.push(token)
    if (part.text !== '') yield { type: 'text', choice, ...part }
    if (text.stopped) break
  }
  const rest = text.end()
  if (rest.text !== '') yield { type: 'text', choice, ...rest }
  const better = emptyText()
  const correction = await correctionOf(answer, better, signal)
  const { stopped } = correction === undefined ? text : better
  const { ending, origin } = answer
  meter.end(origin)
  yield { type: 'end', choice, reason: stopped ? 'stop' : ending, tokens, origin, correction }
}

/**
 * Returns what a larger model would have written, if it disagrees.
 * @param text an empty text that receives the correction's tokens
 */
async function correctionOf(answer: WrittenAnswer, text: AnswerText, signal: AbortSignal): Promise<string | undefined> {
  let correction = ''
  const isLast = (token: number) => {
    correction += text.push({ token, ...UNMEASURED }).text
    return text.stopped
  }
  return (await answer.check(isLast, signal)) ? correction + text.end().text : undefined
}

import type { GenerationInit } from '../../compute/generate/token-generator.ts'
import type { ConstrainedDecoding } from '../../compute/grammar/constrained-decoding.ts'
import type { Clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import { type AnswerTokenizer, withoutPersonalData } from '../escalation/escalation.ts'
import type { Origin } from '../escalation/origin.ts'
import { type AnsweringModel, WrittenAnswer, type WrittenToken } from '../escalation/written-answer.ts'
import type { Prompt, Question } from '../protocol/question.ts'
import { AnswerText, type TextPart } from './answer-text.ts'

export interface AnswersComponents {
  clock: Clock
  meter: AnswerMeter
  /** Absent in browsers. */
  constrained?: ConstrainedDecoding
}

/** Hears of answers as they come. */
export interface AnswerMeter {
  token(token: WrittenToken): void
  end(origin: Origin): void
}

export interface AnswersInit {
  question: Question
  /** Where the question has none. */
  seed: number
  /** Most tokens of an answer, whatever the question says. */
  longest: number
}

/** Some text of an answer, or its end. `choice` is the answer's index among all to a question. */
export type AnswerEvent = ({ type: 'text'; choice: number } & TextPart) | ({ type: 'end'; choice: number } & AnswerEnd)

interface AnswerEnd {
  reason: 'stop' | 'length'
  /** All that were generated. */
  tokens: number
  origin: Origin
  /** The whole text as a larger model has it, if it disagrees. */
  correction: string | undefined
}

/** A correction comes without probabilities. */
const UNMEASURED = { logProbability: 0, margin: 0, alternatives: [] }

/** The answers to a question, one after the other: together they take one place. @throws the signal's reason */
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
  if (!constrained)
    throw new MurmurError({ code: 'USAGE', message: '`response_format` and `tools` need `murmur serve`' })
  return {
    context: model.generator.context,
    generate: (init, signal) => constrained.generate(model, constraint, init, signal),
  }
}

/** Tokens of an answer that its question does not limit: as many as fit the local model, or the larger one that reads the prompt. */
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

/** What a larger model would have written, if it disagrees. @param text takes its tokens */
async function correctionOf(answer: WrittenAnswer, text: AnswerText, signal: AbortSignal): Promise<string | undefined> {
  let correction = ''
  const isLast = (token: number) => {
    correction += text.push({ token, ...UNMEASURED }).text
    return text.stopped
  }
  return (await answer.check(isLast, signal)) ? correction + text.end().text : undefined
}

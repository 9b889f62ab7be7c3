import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import { type Example, sequencesOf } from './example.ts'

/**
 * Answers whose mean length reaches this many bytes are taken for sentences, which can be right in many ways, rather
 * than labels.
 */
const LONG = 32

export interface Answer {
  prompt: number[]
  answer: number[]
}

export interface AnswerTokens {
  tokenizer: Tokenizer
  ends: readonly number[]
}

/** Returns each run of trained tokens as an answer, with all tokens before it in its sequence as its prompt. */
export function answersOf(example: Example): Answer[] {
  return sequencesOf(example).flatMap(({ tokens, trained }) =>
    trained.flatMap((isTrained, start) => {
      if (!isTrained || trained[start - 1]) return []
      const end = trained.indexOf(false, start)
      return { prompt: tokens.slice(0, start), answer: tokens.slice(start, end < 0 ? undefined : end) }
    }),
  )
}

export const answerText = ({ tokenizer, ends }: AnswerTokens, tokens: readonly number[]): string =>
  tokenizer.decode(tokens.filter(token => !ends.includes(token))).trim()

/** Whether generated answers say more than exact match. Without an end token, they would never be complete. */
export function hasLongAnswers({ tokenizer, ends }: AnswerTokens, examples: readonly Example[]): boolean {
  const answers = examples.flatMap(example => answersOf(example).at(-1)?.answer.slice(0, -1) ?? [])
  return ends.length > 0 && tokenizer.byteLength(answers) >= LONG * examples.length
}

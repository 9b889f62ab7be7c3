import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import type { PlacedToken } from '../answer/answer-text.ts'
import type { CallDelta, ParsedCall } from '../answer/tool-calls.ts'

/** The JSON in which one route of the OpenAI API, chat or completions, gives a model's answer. */
export interface AnswerFormat {
  /** The prefix of the response's id. */
  prefix: string
  /** The field `object` of a whole response, and of a chunk in a stream. */
  object: { whole: string; part: string }
  /** Returns the fields of a choice with the text of a whole answer. */
  whole(text: string, calls: readonly ParsedCall[]): object
  /** What a stream of an answer begins with, if anything. */
  opening: object | undefined
  /** Returns the fields of a choice with a piece of streamed text, which may be empty. */
  part(text: string, calls?: readonly CallDelta[]): object
  probabilities(tokens: readonly PlacedToken[], tokenizer: Tokenizer): object
}

/** Bounds a log probability, since JSON has no infinity. */
export function finite(logProbability: number): number {
  return Math.max(logProbability, -9999)
}

/** Returns a token's text, which is U+FFFD for a token that is a fragment of a character. */
export function tokenText(token: number, tokenizer: Tokenizer): string {
  return new TextDecoder().decode(tokenizer.bytesOf(token))
}

/** Returns a token's bytes. Clients join those of several tokens to a character. */
export function tokenBytes(token: number, tokenizer: Tokenizer): number[] {
  const part = tokenizer.rawByteOf?.(token)
  return part === undefined ? [...tokenizer.bytesOf(token)] : [part]
}

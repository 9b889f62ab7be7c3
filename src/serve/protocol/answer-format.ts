import type { Tokenizer } from '../../compute/data/tokenizer.ts'
import type { PlacedToken } from '../answer/answer-text.ts'
import type { CallDelta, ParsedCall } from '../answer/tool-calls.ts'

/** How a route writes what a model answers. */
export interface AnswerFormat {
  /** Of the answer's id. */
  prefix: string
  /** What the route calls a whole answer, and a part of one in a stream. */
  object: { whole: string; part: string }
  /** The text of a whole answer. */
  whole(text: string, calls: readonly ParsedCall[]): object
  /** What a stream of an answer begins with, if anything. */
  opening: object | undefined
  /** A piece of text in a stream; it may be empty. */
  part(text: string, calls?: readonly CallDelta[]): object
  probabilities(tokens: readonly PlacedToken[], tokenizer: Tokenizer): object
}

/** JSON has no infinity. */
export function finite(logProbability: number): number {
  return Math.max(logProbability, -9999)
}

/** Of a token that is a part of a character it is U+FFFD. */
export function tokenText(token: number, tokenizer: Tokenizer): string {
  return new TextDecoder().decode(tokenizer.bytesOf(token))
}

/** Clients join those of several tokens to a character. */
export function tokenBytes(token: number, tokenizer: Tokenizer): number[] {
  const part = tokenizer.rawByteOf?.(token)
  return part === undefined ? [...tokenizer.bytesOf(token)] : [part]
}

import { isUtf8 } from 'node:buffer'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { type AnswerFormat, finite, tokenBytes, tokenText } from './answer-format.ts'

/** The responses of `/v1/completions`. */
export const completionFormat: AnswerFormat = {
  prefix: 'cmpl-',
  object: { whole: 'text_completion', part: 'text_completion' },
  whole: text => ({ text }),
  opening: undefined,
  part: text => ({ text }),
  probabilities: (tokens, tokenizer) => ({
    tokens: tokens.map(({ token }) => tokenName(token, tokenizer)),
    token_logprobs: tokens.map(({ logProbability }) => finite(logProbability)),
    top_logprobs: tokens.map(({ alternatives }) =>
      Object.fromEntries(alternatives.map(each => [tokenName(each.token, tokenizer), finite(each.logProbability)])),
    ),
    text_offset: tokens.map(({ offset }) => offset),
  }),
}

/**
 * Returns a token's name. A fragment of a character is named by its bytes: as text, all such alternatives would have
 * the same key.
 */
function tokenName(token: number, tokenizer: Tokenizer): string {
  const bytes = tokenBytes(token, tokenizer)
  if (isUtf8(Uint8Array.from(bytes))) return tokenText(token, tokenizer)
  return `bytes:${bytes.map(byte => `\\x${byte.toString(16).padStart(2, '0')}`).join('')}`
}

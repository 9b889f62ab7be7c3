import type { Tokenizer } from '../../compute/data/tokenizer.ts'
import type { TokenProbability } from '../../compute/generate/token-generator.ts'
import { type AnswerFormat, finite, tokenBytes, tokenText } from './answer-format.ts'

export const chatFormat: AnswerFormat = {
  prefix: 'chatcmpl-',
  object: { whole: 'chat.completion', part: 'chat.completion.chunk' },
  whole: content => ({ message: { role: 'assistant', content, refusal: null } }),
  opening: { delta: { role: 'assistant', content: '', refusal: null } },
  part: content => ({ delta: content === undefined ? {} : { content } }),
  probabilities: (tokens, tokenizer) => ({
    content: tokens.map(token => ({
      ...probability(token, tokenizer),
      top_logprobs: token.alternatives.map(each => probability(each, tokenizer)),
    })),
    refusal: null,
  }),
}

function probability({ token, logProbability }: TokenProbability, tokenizer: Tokenizer): object {
  return {
    token: tokenText(token, tokenizer),
    logprob: finite(logProbability),
    bytes: tokenBytes(token, tokenizer),
  }
}

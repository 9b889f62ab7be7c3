import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import type { TokenProbability } from '../../compute/generate/token-generator.ts'
import type { CallDelta } from '../answer/tool-calls.ts'
import { type AnswerFormat, finite, tokenBytes, tokenText } from './answer-format.ts'

/** The responses of `/v1/chat/completions`. */
export const chatFormat: AnswerFormat = {
  prefix: 'chatcmpl-',
  object: { whole: 'chat.completion', part: 'chat.completion.chunk' },
  whole: (content, calls) => ({
    message: {
      role: 'assistant',
      content,
      refusal: null,
      ...(calls.length > 0 && { content: content || null, tool_calls: calls.map(toolCall) }),
    },
  }),
  opening: { delta: { role: 'assistant', content: '', refusal: null } },
  part: (content, calls = []) => ({
    delta: { ...(content && { content }), ...(calls.length > 0 && { tool_calls: calls.map(toolCall) }) },
  }),
  probabilities: (tokens, tokenizer) => ({
    content: tokens.map(token => ({
      ...probability(token, tokenizer),
      top_logprobs: token.alternatives.map(each => probability(each, tokenizer)),
    })),
    refusal: null,
  }),
}

function toolCall({ index, id, ...called }: Partial<CallDelta>): object {
  return { index, id, type: id && 'function', function: called }
}

function probability({ token, logProbability }: TokenProbability, tokenizer: Tokenizer): object {
  return {
    token: tokenText(token, tokenizer),
    logprob: finite(logProbability),
    bytes: tokenBytes(token, tokenizer),
  }
}

import type { ApiPath, ServedModel } from './answering-model.ts'
import { type Conversation, endOfText, messagesOf } from './conversation.ts'

/** What the API is asked for. */
export interface Request {
  readonly path: ApiPath
  readonly fields: object
  /** How many characters of a text the request carries, if it carries only the text's end. */
  readonly read?: number
}

/**
 * Builds the request for an answer to the last turn of a conversation, or for more of a text.
 * @param shorten whether to send only the end of a long text
 */
export function requestFor(conversation: Conversation, model: ServedModel, shorten: boolean): Request {
  const turn = conversation.turns.at(-1)!
  if (turn.kind === 'chat') {
    return { path: '/v1/chat/completions', fields: { model: model.id, messages: messagesOf(conversation) } }
  }
  const text = turn.question + turn.answer
  const prompt = shorten ? endOfText(turn, model.context_length ?? Number.POSITIVE_INFINITY) : text
  const read = prompt === text ? undefined : prompt.length
  return { path: '/v1/completions', fields: { model: model.id, prompt }, read }
}

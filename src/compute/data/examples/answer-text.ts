import type { ChatOptions, ChatTemplate, TemplateMessage } from '../chat/chat-template.ts'
import { renderChat } from '../chat/tool-chat.ts'
import { emptyThought, promptEnd, THINK, type ThoughtTags, tagsOf, withReasoningApart } from './reasoning.ts'

/** Stands for the message in front of an answer, so that the answer's place can be found in a rendered text. */
const MARK = 'murmur-earlier-message'

const QUESTION = { role: 'user', content: MARK } as const

/** An answer as a model would generate it, followed by whatever the template puts behind it. */
export interface AnswerText {
  /** The prompt that a server builds for the answer. */
  prompt: string
  answer: string
  /** The part of the message for which the template has no place. */
  lacks?: 'reasoning' | 'besideCalls' | undefined
}

/**
 * Finds the text that follows an answer's prompt. Few templates mark their answers, so a conversation is rendered with
 * and without the answer.
 */
export class AnswerRenderer {
  readonly #chat: ChatTemplate
  readonly #tags: ThoughtTags | undefined
  /** Whether reasoning between think tags reaches the template as `reasoning_content`, to be written in its own way. */
  readonly #takesApart: boolean

  constructor(chat: ChatTemplate) {
    this.#chat = chat
    this.#tags = tagsOf(chat)
    this.#takesApart = (this.#tags ?? THINK) !== THINK || placesReasoning(chat)
  }

  /**
   * @param history the messages in front of the answer
   * @param options `prompt` replaces the history's rendered prompt
   * @throws Error if the template refuses the conversation, or the answer cannot follow its prompt
   */
  render(
    history: readonly TemplateMessage[],
    given: TemplateMessage,
    { prompt: rendered, ...options }: ChatOptions & { prompt?: string | undefined },
  ): AnswerText {
    if (rendered !== undefined) return { ...this.render([QUESTION], given, options), prompt: rendered }
    const tags = this.#tags
    const apart = withReasoningApart(given, tags)
    const reasoning = apart.reasoning_content?.trim() ?? ''
    const prompt = renderChat(this.#chat, history, options)
    const { thought } = promptEnd(prompt, tags)
    if (thought === 'closed' && reasoning !== '') throw thinkingIsOff(apart === given)

    const whole = this.#finished([...history, this.#takesApart ? apart : given], options)
    let answer = whole.startsWith(prompt) ? whole.slice(prompt.length) : undefined
    const needsThought = tags !== undefined && (thought === 'open' || reasoning !== '')
    const hasThought = (text: string): boolean =>
      text.includes(tags!.close) && text.slice(0, text.lastIndexOf(tags!.close)).includes(reasoning)
    if (answer === undefined || (needsThought && !hasThought(answer))) {
      answer = this.#afterThought(history, tags ? withoutReasoning(apart) : given, options)
      if (needsThought) answer = `${thought ? '' : tags.before}${reasoning}${tags.after}${answer.trimStart()}`
    }
    if (!answer.includes(reasoning)) return { prompt, answer, lacks: 'reasoning' }
    const lacksText = given.tool_calls && !answer.includes(apart.content.trim())
    return { prompt, answer, lacks: lacksText ? 'besideCalls' : undefined }
  }

  #finished(messages: readonly TemplateMessage[], options: ChatOptions): string {
    return renderChat(this.#chat, messages, { ...options, addGenerationPrompt: false })
  }

  /**
   * Returns an answer's text where the finished conversation does not continue the prompt. Either the prompt ends with
   * a thought that the conversation lacks, or an earlier part has changed, as where Mistral moves the system message.
   * So both are compared only from the last message of the history on, and without their thoughts.
   */
  #afterThought(history: readonly TemplateMessage[], message: TemplateMessage, options: ChatOptions): string {
    const marked = history.with(-1, { ...history.at(-1)!, content: MARK })
    const texts = [renderChat(this.#chat, marked, options), this.#finished([...marked, message], options)]
    const [opening, turn] = texts.map(text => (text.includes(MARK) ? text.slice(text.lastIndexOf(MARK)) : undefined))
    const { stem } = promptEnd(opening ?? '', this.#tags)
    if (opening === undefined || !turn?.startsWith(stem.trimEnd())) throw otherBeginning(history)
    const rest = turn.startsWith(stem) ? turn.slice(stem.length) : turn.slice(stem.trimEnd().length).trimStart()
    return rest.slice(emptyThought(rest, this.#tags).length)
  }
}

const withoutReasoning = ({ reasoning_content: _, ...message }: TemplateMessage): TemplateMessage => message

function placesReasoning(chat: ChatTemplate): boolean {
  try {
    const answer = { role: 'assistant', content: 'probed-answer', reasoning_content: 'probed-reasoning' } as const
    const variables = { enable_thinking: true }
    return chat([QUESTION, answer], { addGenerationPrompt: false, variables }).includes(answer.reasoning_content)
  } catch {
    return false // a record that the template refuses is reported with its line
  }
}

function otherBeginning(history: readonly TemplateMessage[]): Error {
  // Some of Gemma 4's templates put such text behind the tool's result, and end the turn there.
  const hasAside =
    history.findLast(({ role }) => role !== 'tool')?.tool_calls && history.some(each => each.tool_calls && each.content)
  const remedy = hasAside ? 'remove the text beside the tool calls' : 'choose another base'
  return new Error(
    `the base's chat template begins a finished answer otherwise than it prompts for one, so the answer cannot be trained as it would be served: ${remedy}`,
  )
}

/** @param isApart whether the reasoning has a field of its own, which a setting can ignore */
function thinkingIsOff(isApart: boolean): Error {
  const remedy = isApart ? 'pass --set data.fields.reasoning=none' : 'remove the reasoning'
  return new Error(
    `an answer has reasoning, but its prompt turns thinking off. Remove that switch from the record's chat_template_kwargs or system message, or ${remedy}`,
  )
}

import { MurmurError } from '../../../core/errors.ts'
import {
  type ChatOptions,
  type ChatTemplate,
  plainChat,
  type TemplateMessage,
  type Tool,
} from '../chat/chat-template.ts'
import { plainTemplate } from '../chat/own-templates.ts'
import { HARMONY, type TextFormat } from '../chat/text-format.ts'
import { KEEP_OWN_CALLS, renderChat, SAMPLE_WITH_TOOLS } from '../chat/tool-chat.ts'
import type { Turn } from '../files/record-content.ts'
import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import { AnswerRenderer, type AnswerText } from './answer-text.ts'
import type { Sequence } from './example.ts'
import { hasReasoning } from './reasoning.ts'

/**
 * A text with more characters than this is not tokenised. No token is that long on average, and a text of many
 * megabytes takes gigabytes to tokenise.
 */
const HOPELESS = { perToken: 256, least: 1e6 }

const QUESTION = { role: 'user', content: 'probed-question' } as const
const ANSWER = { role: 'assistant', content: 'probed-answer' } as const

export interface EncodedConversation {
  sequences: Sequence[]
  /** The context that the whole conversation needs, if that is more than it got. */
  needed?: number | undefined
  /** The parts of answers for which the template has no place. */
  lacks: NonNullable<AnswerText['lacks']>[]
}

/**
 * Tokenises conversations by one rule: an answer follows exactly the tokens of the prompt that a server builds for it,
 * and ends as the template ends it. Answers share a sequence as long as each prompt continues the answer before it.
 * Where the template rewrites earlier turns, as Qwen3's drops their reasoning, a new sequence begins.
 */
export class ConversationEncoder {
  /** The template as training uses it. */
  readonly chat: ChatTemplate
  readonly #tokenizer: Tokenizer
  readonly #answers: AnswerRenderer
  readonly #format: TextFormat
  /** One time serves all renderings of a conversation, because they must agree, also at midnight. */
  readonly #now = new Date()
  readonly #endTexts: readonly string[]
  readonly #laterEnds = new Map<boolean, number[]>()

  private constructor(tokenizer: Tokenizer, chat: ChatTemplate, format: TextFormat) {
    this.chat = chat
    this.#tokenizer = tokenizer
    this.#answers = new AnswerRenderer(chat)
    this.#format = format
    this.#endTexts = format.ends.map(token => tokenizer.decode([token]))
  }

  /** Creates an encoder for a model's chat format. @throws MurmurError `USAGE` for one that cannot be trained */
  static async open(tokenizer: Tokenizer, format: TextFormat): Promise<ConversationEncoder> {
    const isPlain = format.begins.length + format.ends.length === 0
    if (!format.template && isPlain) return new ConversationEncoder(tokenizer, plainChat, format)
    const { jinjaChat } = await import('../chat/jinja-chat.ts')
    const { jinja, ...tokens } = format.template ?? { jinja: plainTemplate(tokenizer, format) }
    const chat = trainable(jinja, () => jinjaChat(KEEP_OWN_CALLS + jinja, tokens))
    return new ConversationEncoder(tokenizer, chat, { ...format, begins: [] })
  }

  /**
   * Encodes a conversation up to its first answer that does not fit the context: half an answer would teach the model
   * never to stop.
   * @param options `prompt` is the rendered prompt of the only answer, to which no template is applied
   * @throws Error if the template refuses the conversation, or an answer cannot be trained as it would be served
   */
  encode(
    turns: readonly Turn[],
    context: number,
    options: ChatOptions & { prompt?: string | undefined } = {},
  ): EncodedConversation {
    const messages = turns.map(({ isTrained: _, ...message }) => message)
    const last = turns.findLastIndex(({ isTrained }) => isTrained)
    const encoded: EncodedConversation = { sequences: [], lacks: [] }
    for (const [i, { isTrained }] of turns.entries()) {
      // Without reasoning that later prompts may drop, the last answer needs the longest context.
      if (!isTrained || (encoded.needed && i < last && !turns.some(hasReasoning))) continue
      const text = this.#answers.render(messages.slice(0, i), messages[i]!, { ...options, now: this.#now })
      const characters = text.prompt.length + text.answer.length
      if (characters > Math.max(HOPELESS.least, HOPELESS.perToken * context)) return { ...encoded, needed: characters }
      const prompt = this.#tokens(text.prompt)
      const tokens = [...prompt, ...this.#upToEnd(this.#after(prompt, text), messages[i]!)]
      // The last token is a target only.
      if (tokens.length - 1 > (encoded.needed ?? context)) encoded.needed = tokens.length - 1
      if (encoded.needed) continue
      const earlier = this.#continues(prompt, encoded.sequences.at(-1)) ? encoded.sequences.pop()!.trained : []
      const trained = tokens.map((_, at) => at >= Math.max(1, prompt.length) || (earlier[at] ?? false))
      encoded.sequences.push({ tokens, trained })
      if (text.lacks) encoded.lacks.push(text.lacks)
    }
    return encoded
  }

  #tokens(text: string): number[] {
    return [...this.#format.begins, ...this.#tokenizer.encode(text)]
  }

  /**
   * Whether a prompt begins with a sequence. It may have another end token there: OLMo 3 ends only a conversation's
   * last answer with the end-of-text token.
   */
  #continues(prompt: readonly number[], sequence: Sequence | undefined): boolean {
    if (!sequence) return false
    const { tokens } = sequence
    const isEnd = (at: number): boolean =>
      at === tokens.length - 1 && [tokens[at]!, prompt[at]!].every(token => this.#format.ends.includes(token))
    return tokens.every((token, at) => prompt[at] === token || isEnd(at))
  }

  /**
   * Tokenises the text after a prompt. A model cannot change its prompt's last token, so an answer that would merge
   * with it is tokenised by itself.
   */
  #after(prompt: readonly number[], text: AnswerText): number[] {
    const whole = this.#tokens(text.prompt + text.answer)
    const isApart = prompt.every((token, at) => whole[at] === token)
    return isApart ? whole.slice(prompt.length) : [...this.#tokenizer.encode(text.answer)]
  }

  /** Cuts an answer's tokens behind the end token at which a server stops. */
  #upToEnd(tokens: number[], { content, reasoning_content: reasoning = '', tool_calls: calls }: TemplateMessage) {
    const { ends } = this.#format
    const places = tokens.flatMap((token, at) => (ends.includes(token) ? at + 1 : []))
    // An answer may quote an end token, such as HTML's </s>.
    const said = reasoning + content + (calls ? JSON.stringify(calls.map(call => call.function)) : '')
    const quoted = this.#endTexts.some(text => said.includes(text)) ? [...this.#tokenizer.encode(said)] : []
    const end = places[quoted.filter(token => ends.includes(token)).length]
    if (end === undefined)
      return places.at(-1) === tokens.length ? tokens : [...tokens, ...this.#laterEnd(calls !== undefined)]
    const wanted = calls?.at(-1)?.function.name ?? content.trim()
    const has = (part: number[]): boolean => this.#tokenizer.decode(part).includes(wanted)
    if (places.at(-1)! > end && has(tokens.slice(end)) && !has(tokens.slice(0, end)))
      throw new Error(
        `the base's chat template puts the end token ${this.#tokenizer.decode([tokens[end - 1]!])} inside an answer, where a server would stop: remove it from eos_token_id in the base's generation_config.json and config.json`,
      )
    return tokens.slice(0, end)
  }

  /**
   * Returns the end token of an answer to which the template gives none. GLM's answers end with the token that begins
   * the next message. If there is no such token either, the model's first one serves.
   */
  #laterEnd(isCall: boolean): number[] {
    if (!this.#laterEnds.has(isCall)) {
      const { messages, tools } = isCall ? SAMPLE_WITH_TOOLS : { messages: [QUESTION, ANSWER, QUESTION], tools: [] }
      const between = this.#tokenizer.encode(afterAnswer(this.chat, messages, tools))
      const { ends } = this.#format
      this.#laterEnds.set(isCall, [...between, ...ends].filter(token => ends.includes(token)).slice(0, 1))
    }
    return this.#laterEnds.get(isCall)!
  }
}

/** Returns what a template writes between an invented answer and the text of the third message, which follows it. */
function afterAnswer(chat: ChatTemplate, messages: readonly TemplateMessage[], tools: readonly Tool[]): string {
  try {
    const text = renderChat(chat, messages, { tools })
    const before = text.slice(0, Math.max(0, text.lastIndexOf(messages[2]!.content)))
    return before.slice(before.lastIndexOf('probed-'))
  } catch {
    return '' // the template allows no further message
  }
}

/** Returns the template if a plain conversation can be trained with it. @throws MurmurError `USAGE` */
function trainable(jinja: string, open: () => ChatTemplate): ChatTemplate {
  const refusal = (problem: string, cause?: unknown): MurmurError =>
    new MurmurError({
      code: 'USAGE',
      message: `${problem}. Choose another base, or train this one on documents`,
      cause,
    })
  if (jinja.includes(HARMONY))
    throw refusal(
      "The base's chat format (Harmony, as in gpt-oss) is not supported: served answers would hold its channel markers",
    )
  let chat: ChatTemplate
  let text: string
  try {
    chat = open()
  } catch (cause) {
    throw refusal(`murmur cannot read the base's chat template (${(cause as Error).message})`, cause)
  }
  try {
    text = chat([QUESTION, ANSWER], { addGenerationPrompt: false })
  } catch {
    // The template may need what the records have, such as a system message. Otherwise the first of them is refused.
    return chat
  }
  if (text.includes(QUESTION.content) && text.includes(ANSWER.content)) return chat
  throw refusal("The base's chat template leaves out the text of plain messages")
}

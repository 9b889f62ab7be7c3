import { type ChatOptions, type ChatTemplate, plainChat } from '../chat/chat-template.ts'
import { plainTemplate } from '../chat/own-templates.ts'
import type { TextFormat } from '../chat/text-format.ts'
import { messageText, renderChat } from '../chat/tool-chat.ts'
import type { Turn } from '../files/record-content.ts'
import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import { withReasoning } from './reasoning.ts'

export interface Example {
  tokens: number[]
  /** For each token, whether the loss counts its prediction. */
  trained: boolean[]
}

/**
 * A text with more characters than this is not tokenised. No token is that long on average, and a text of many
 * megabytes takes gigabytes to tokenise.
 */
const HOPELESS = { perToken: 256, least: 1e6 }

/** The tokens of a conversation so far, and how it was rendered. */
interface History {
  tokens: number[]
  text: string
  /** What the template puts after the last answer's end token. */
  tail: number[]
}

/**
 * Tokenises conversations so that each answer follows the tokens of the prompt that `murmur serve` would build for it. Few templates mark
 * their answers, so these are found by rendering the conversation with and without them.
 */
export class ConversationEncoder {
  readonly #tokenizer: Tokenizer
  readonly #chat: ChatTemplate
  readonly #format: TextFormat
  /** One time serves all renderings of a conversation, because they must agree, also at midnight. */
  readonly #now = new Date()

  private constructor(tokenizer: Tokenizer, chat: ChatTemplate, format: TextFormat) {
    this.#tokenizer = tokenizer
    this.#chat = chat
    this.#format = format
  }

  /** Creates an encoder for a model's chat format. */
  static async open(tokenizer: Tokenizer, format: TextFormat): Promise<ConversationEncoder> {
    const isPlain = format.begins.length + format.ends.length === 0
    if (!format.template && isPlain) return new ConversationEncoder(tokenizer, plainChat, format)
    const { jinjaChat } = await import('../chat/jinja-chat.ts')
    const { jinja, ...tokens } = format.template ?? { jinja: plainTemplate(tokenizer, format) }
    return new ConversationEncoder(tokenizer, jinjaChat(jinja, tokens), { ...format, begins: [] })
  }

  /**
   * Encodes a conversation up to its last answer that fits the context: half an answer would teach the model never to
   * stop.
   * @param options `prompt` is the rendered prompt of the only answer, to which no template is applied
   * @returns the example, with `needed`, the context that the whole conversation needs, if that is more
   * @throws Error if the template refuses the conversation, or rewrites its earlier turns beyond recognition
   */
  encode(
    turns: readonly Turn[],
    context: number,
    { prompt: given, ...options }: ChatOptions & { prompt?: string | undefined } = {},
  ): Example & { needed?: number; lacksReasoning?: boolean } {
    const messages = turns.map(({ isTrained: _, ...message }) => message)
    const render = (count: number, addGenerationPrompt = false): string =>
      given === undefined
        ? renderChat(this.#chat, messages.slice(0, count), { ...options, now: this.#now, addGenerationPrompt })
        : given + (addGenerationPrompt ? '' : messageText(this.#chat, messages.at(-1)!) + this.#endOfTurn(given))
    const isHopeless = ({ length }: string): boolean => length > Math.max(HOPELESS.least, HOPELESS.perToken * context)
    const wholeLength = (): number => {
      const whole = render(turns.length)
      return isHopeless(whole) ? whole.length : this.#tokens(whole).length
    }
    let history: History = { tokens: [], text: '', tail: [] }
    let trained: boolean[] = []
    let lacksReasoning = false
    for (const [i, turn] of turns.entries()) {
      if (!turn.isTrained) continue
      const before = render(i, true)
      const rendered = render(i + 1)
      const content = messageText(this.#chat, turn)
      if (isHopeless(rendered)) return { tokens: history.tokens, trained, needed: wholeLength() }
      const { reasoning_content: reasoning } = turn
      const text = withReasoning({ before, text: rendered, content }, reasoning, this.#chat.source?.jinja)
      const isDropped = !text.includes(reasoning?.trim() ?? '')
      lacksReasoning ||= isDropped
      const alone = this.#tokens(before)
      const prompt = this.#continued(history, before, alone)
      const { answer, tail } = this.#upToEnd(
        this.#after({ text: before, tokens: alone }, text, content),
        isDropped ? content : (reasoning ?? '') + content,
      )
      const tokens = [...prompt, ...answer]
      // The last token is a target only.
      if (tokens.length - 1 > context) {
        const isLast = !turns.slice(i + 1).some(turn => turn.isTrained)
        const needed = isLast ? tokens.length - 1 : wholeLength()
        return { tokens: history.tokens, trained, needed: Math.max(needed, tokens.length - 1) }
      }
      trained = tokens.map((_, at) => at >= Math.max(1, prompt.length) || (trained[at] ?? false))
      history = { tokens, text, tail }
    }
    return { tokens: history.tokens, trained, lacksReasoning }
  }

  /** Returns the end token with which a rendered prompt closes its own last turn, or an empty string if it has none. */
  #endOfTurn(prompt: string): string {
    const ends = this.#format.ends
      .map(token => this.#tokenizer.decode([token]))
      .filter(end => prompt.lastIndexOf(end) > 0)
    return ends.toSorted((a, b) => prompt.lastIndexOf(b) - prompt.lastIndexOf(a))[0] ?? ''
  }

  #tokens(text: string): number[] {
    return [...this.#format.begins, ...this.#tokenizer.encode(text)]
  }

  /**
   * Returns the tokens of the next prompt: its own, unless they lack an end token that was appended, or split an
   * earlier answer differently.
   */
  #continued({ tokens, text, tail }: History, prompt: string, alone: number[]): number[] {
    if (startsWith(alone, tokens)) return alone
    if (prompt.startsWith(text)) return [...tokens, ...tail, ...this.#tokenizer.encode(prompt.slice(text.length))]
    // Qwen3 drops the reasoning of earlier answers, and Mistral moves the system message. An answer is trained as it would be generated,
    // so the history stays, and only what follows its last end token is new.
    const end = this.#endsIn(alone)[this.#endsIn(tokens).length - 1]
    if (end !== undefined && startsWith(alone.slice(end - 2), tokens.slice(-2))) return [...tokens, ...alone.slice(end)]
    throw new Error('the base\'s chat template rewrites earlier turns: give all answers but the last "weight": 0')
  }

  /**
   * Tokenises the text after a prompt. A model cannot change its prompt's last token, so an answer that would merge
   * with it is tokenised by itself.
   */
  #after(prompt: Omit<History, 'tail'>, text: string, content: string): number[] {
    const whole = this.#tokens(text)
    if (startsWith(whole, prompt.tokens)) return whole.slice(prompt.tokens.length)
    return [...this.#tokenizer.encode(text.startsWith(prompt.text) ? text.slice(prompt.text.length) : content)]
  }

  /** The index behind each end token. */
  #endsIn(tokens: readonly number[]): number[] {
    return tokens.flatMap((token, i) => (this.#format.ends.includes(token) ? i + 1 : []))
  }

  #upToEnd(tokens: number[], content: string): { answer: number[]; tail: number[] } {
    const { ends } = this.#format
    const places = this.#endsIn(tokens)
    // An answer may quote an end token, such as HTML's </s>.
    const end = places[this.#tokenizer.encode(content).filter(token => ends.includes(token)).length]
    if (end !== undefined) return { answer: tokens.slice(0, end), tail: tokens.slice(end) }
    return { answer: places.at(-1) === tokens.length ? tokens : [...tokens, ...ends.slice(0, 1)], tail: [] }
  }
}

const startsWith = (tokens: readonly number[], prefix: readonly number[]): boolean =>
  prefix.every((token, i) => tokens[i] === token)

import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import type { PlacedToken } from '../answer/answer-text.ts'
import type { AnswerEvent } from '../answer/answers.ts'
import { ToolCallParser } from '../answer/tool-calls.ts'
import type { AnswerFormat } from './answer-format.ts'
import { promptTokens, type Question } from './question.ts'

export interface AnswerWriterInit {
  format: AnswerFormat
  question: Question
  tokenizer: Tokenizer
  /**
   * The fields of every chunk of a response: its id, when it began in seconds since the Unix epoch, and the model's
   * name.
   */
  head: { id: string; created: number; model: string; system_fingerprint?: string }
}

/** Writes the answers to a request as OpenAI's clients read them: as one response, or as a stream of chunks. */
export class AnswerWriter {
  readonly #init: AnswerWriterInit
  #generated = 0

  constructor(init: AnswerWriterInit) {
    this.#init = init
  }

  async whole(events: AsyncIterable<AnswerEvent>): Promise<object> {
    const { format, head } = this.#init
    const choices: object[] = []
    let text = ''
    let tokens: PlacedToken[] = []
    for await (const event of events) {
      if (event.type === 'text') {
        text += event.text
        tokens.push(...event.tokens)
      } else {
        this.#generated += event.tokens
        const { choice, correction, origin, reason } = event
        const parser = this.#parser(choice)
        const content = format.whole(parser.push(correction ?? text).content + parser.end(), parser.calls)
        choices.push({
          ...this.#choice(choice, content, correction === undefined ? tokens : [], parser.finishReason(reason)),
          murmur: origin,
        })
        text = ''
        tokens = []
      }
    }
    return { ...head, object: format.object.whole, choices, usage: this.#usage() }
  }

  /** Yields the chunks of a streamed response. */
  async *parts(events: AsyncIterable<AnswerEvent>): AsyncGenerator<object> {
    const { format, question } = this.#init
    const parsers: ToolCallParser[] = []
    for await (const event of events) {
      if (format.opening && !parsers[event.choice]) yield this.#part([this.#choice(event.choice, format.opening)])
      parsers[event.choice] ??= this.#parser(event.choice)
      const parser = parsers[event.choice]!
      if (event.type === 'text') {
        const { content, deltas } = parser.push(event.text)
        yield this.#part([this.#choice(event.choice, format.part(content, deltas), event.tokens)])
      } else {
        this.#generated += event.tokens
        const { choice, correction, origin, reason } = event
        yield this.#part([
          {
            ...this.#choice(choice, format.part(parser.end()), [], parser.finishReason(reason)),
            murmur: { ...origin, correction },
          },
        ])
      }
    }
    if (question.streamUsage) yield { ...this.#part([]), usage: this.#usage() }
  }

  #parser(choice: number): ToolCallParser {
    const { head, question } = this.#init
    return new ToolCallParser(question.constraint?.calls, `${head.id.slice(-12)}${choice}`)
  }

  #part(choices: readonly object[]): object {
    const { format, head, question } = this.#init
    return { ...head, object: format.object.part, choices, ...(question.streamUsage && { usage: null }) }
  }

  #choice(index: number, content: object, tokens: readonly PlacedToken[] = [], reason: string | null = null): object {
    const { format, question, tokenizer } = this.#init
    const wanted = question.alternatives !== undefined && tokens.length > 0
    const logprobs = wanted ? format.probabilities(tokens, tokenizer) : null
    return { index, ...content, logprobs, finish_reason: reason }
  }

  #usage(): object {
    const prompt = promptTokens(this.#init.question)
    return { prompt_tokens: prompt, completion_tokens: this.#generated, total_tokens: prompt + this.#generated }
  }
}

import { type ChatMessage, plainChat } from '../compute/data/chat/chat-template.ts'
import type { SamplerInit } from '../compute/generate/sampler.ts'
import { usage } from '../core/errors.ts'
import { AnswerText, type TextChunk } from './answer/answer-text.ts'
import type { ServedModel } from './served-model.ts'

type Generating = Pick<ServedModel, 'tokenizer' | 'chat' | 'begins' | 'ends' | 'generator'>

/** The options of `generate`. Give either `prompt` or `messages`. */
export interface GenerateInit extends SamplerInit {
  /** Text to continue. */
  prompt?: string
  /** A conversation to answer, through the model's chat template. */
  messages?: readonly ChatMessage[]
  /** The most tokens to generate. The end of the context limits them too. @default 256 */
  maxTokens?: number
  /** The text ends before the first of these strings. @default none */
  stop?: string | readonly string[]
  /** The seed for sampling. @default 0 */
  seed?: number
  /** Streams the text as it is generated, in whole characters. A promise that it returns is awaited. */
  onText?(piece: string): unknown
  signal?: AbortSignal
}

export interface Generation {
  /** The generated text, without the prompt. */
  text: string
  /** `stop` at an end token or a stop string; `length` at `maxTokens` or the end of the context. */
  finishReason: 'stop' | 'length'
  promptTokens: number
  completionTokens: number
}

/**
 * Continues a prompt, or answers a conversation. Concurrent calls with one model are batched.
 * @throws MurmurError `USAGE` for an invalid option, a prompt that fills the context, or a closed model; the signal's reason
 */
export async function generate(model: Generating, init: GenerateInit): Promise<Generation> {
  const { maxTokens = 256, stop = [], seed = 0, temperature, topK, topP, signal = new AbortController().signal } = init
  const { generator, tokenizer, ends } = model
  if (!generator.isOpen) throw usage('The model is closed: call openModel again')
  requireInteger('maxTokens', maxTokens, 0)
  const prompt = promptTokens(model, init)
  const count = Math.min(maxTokens, generator.context - prompt.length)
  const answer = new AnswerText(
    tokenizer.decoder(init.messages ? undefined : prompt.at(-1)),
    [stop].flat().filter(Boolean),
  )
  let text = ''
  let completionTokens = 0
  const emit = async (part: TextChunk) => {
    text += part.text
    if (part.text !== '') await init.onText?.(part.text)
    signal.throwIfAborted()
  }
  for await (const token of generator.generate({ prompt, count, seed, ends, temperature, topK, topP }, signal)) {
    completionTokens++
    await emit(answer.push(token))
    if (answer.stopped) break
  }
  await emit(answer.end())
  const finishReason = answer.stopped || completionTokens < count ? 'stop' : 'length'
  return { text, finishReason, promptTokens: prompt.length, completionTokens }
}

function promptTokens(
  { tokenizer, chat, begins, generator }: Generating,
  { prompt, messages }: GenerateInit,
): number[] {
  if ((typeof prompt === 'string') === Array.isArray(messages)) throw usage('Expected either `prompt` or `messages`')
  if (messages?.some(({ content }) => typeof content !== 'string'))
    throw usage('Expected a string as the `content` of each message')
  const first = messages && chat !== plainChat ? [] : begins // a model's own template writes them
  const tokens = [...first, ...tokenizer.encode(messages ? chat(messages) : prompt!)]
  if (tokens.length > 0 && tokens.length < generator.context) return tokens
  throw usage(`Expected a prompt of 1 to ${generator.context - 1} tokens, got ${tokens.length}`)
}

/** @throws MurmurError `USAGE` */
export function requireInteger(option: string, value: number, least: number): void {
  if (!Number.isInteger(value) || value < least)
    throw usage(`Expected \`${option}\` to be an integer >= ${least}, got ${value}`)
}

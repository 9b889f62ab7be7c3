import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import type { ChatTemplate } from './chat-template.ts'

/** Texts of the special tokens with which common models end a text or a turn, whether or not their files declare all of them. */
const ENDS = ['<|endoftext|>', '<|end_of_text|>', '<|im_end|>', '<|eot_id|>', '<|eom_id|>', '<|end|>', '</s>']

/** This token marks the conversation format of gpt-oss. */
export const HARMONY = '<|channel|>'

/** A token that texts name, such as `<|im_end|>`. */
export interface SpecialToken {
  id: number
  content: string
}

/** Returns the tokens that end an answer. @param declared the end tokens that the model's files name */
export function endTokens(special: readonly SpecialToken[], declared: readonly number[]): number[] {
  // gpt-oss closes its reasoning with <|end|>, and answers after it.
  const ends = special.some(({ content }) => content === HARMONY) ? ENDS.filter(end => end !== '<|end|>') : ENDS
  const known = special.filter(({ content }) => ends.includes(content)).map(({ id }) => id)
  return [...new Set([...declared, ...known])]
}

/** How a model marks documents and conversations, as plain data that threads can share. */
export interface TextFormat {
  template?: ChatTemplate['source']
  /** Tokens in front of a document. */
  begins: readonly number[]
  /** Tokens that end a document or an answer. Training appends the first. */
  ends: readonly number[]
  /** The tokens in `ends` that a frozen base cannot learn to generate; never all of them. @default none */
  unlearned?: readonly number[]
}

export const formatOfModel = ({ chat, begins, ends }: TextFormat & { chat: ChatTemplate }): TextFormat => ({
  template: chat.source,
  begins,
  ends,
})

/** Returns the format of a model that is trained from scratch. Bytes have no end token. */
export function formatOfTokenizer(tokenizer: Tokenizer): TextFormat {
  // The built-in tokenizer would have to derive all of its merges for `json`.
  const ends = tokenizer.id === 'gpt2' ? [tokenizer.vocabulary - 1] : endTokens(tokenizer.json().added_tokens ?? [], [])
  return { begins: [], ends }
}

/**
 * Counts the bytes of some tokens, for bits per byte. A begin or end token counts as one byte, like a line break,
 * because each tokenizer spells it differently.
 */
export function textBytes(tokenizer: Tokenizer, tokens: readonly number[], markers: readonly number[]): number {
  const text = tokens.filter(token => !markers.includes(token))
  return tokenizer.byteLength(text) + tokens.length - text.length
}

/** Recognises text to which a chat template has been applied already. */
export interface TemplateMarks {
  hasMarkers(text: string): boolean
  /** The text as a complete prompt, if it ends where the template's answer begins. */
  asPrompt(text: string): string | undefined
}

const PROBE = 'probed-question'

/** Matches a template's markers, such as <|im_start|> and [INST]. It skips HTML's <s>, and the <think> of answers. */
const MARKER = /<(?!\/?(?:s|think)>)[^<>\s]+>|\[\/?[A-Z_]+\]/g

export async function templateMarks({ template }: TextFormat): Promise<TemplateMarks> {
  const [before = '', after = ''] = template ? (await probe(template)).split(PROBE) : []
  const begin = template?.bos_token && before.startsWith(template.bos_token) ? template.bos_token : ''
  const markers = [...new Set((before.slice(begin.length) + after).match(MARKER))]
  const hasMarkers = (text: string): boolean => markers.some(marker => text.includes(marker))
  const ending = after.trimEnd()
  return {
    hasMarkers,
    asPrompt: text =>
      text.trimEnd().endsWith(ending) && hasMarkers(ending)
        ? (text.startsWith(begin) ? '' : begin) + text.trimEnd() + after.slice(ending.length)
        : undefined,
  }
}

async function probe({ jinja, ...tokens }: NonNullable<TextFormat['template']>): Promise<string> {
  const { jinjaChat } = await import('./jinja-chat.ts')
  try {
    return jinjaChat(jinja, tokens)([{ role: 'user', content: PROBE }])
  } catch {
    return '' // a record that it refuses is reported with its line
  }
}

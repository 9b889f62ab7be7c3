import type { ChatTemplate } from './chat-template.ts'
import { endTokens } from './end-tokens.ts'
import type { Tokenizer } from './tokenizer.ts'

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

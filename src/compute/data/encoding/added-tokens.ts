import type { TokenizerJson } from '../tokenizers/tokenizer-json.ts'
import { afterSpaces, beforeSpaces, escaped, WORD_CHARACTERS } from './characters.ts'
import { asUnicode16 } from './unicode-versions.ts'

/** Appends the tokens of a part of a text. @param isFirst whether the text begins with this part */
export type EncodePiece = (part: string, tokens: number[], isFirst: boolean) => void

const WORD_BEFORE = new RegExp(`[${WORD_CHARACTERS}]$`, 'u')
const WORD_AFTER = new RegExp(`^[${WORD_CHARACTERS}]`, 'u')

const isInWord = (text: string, start: number, end: number): boolean =>
  WORD_BEFORE.test(asUnicode16(text.slice(Math.max(0, start - 2), start))) ||
  WORD_AFTER.test(asUnicode16(text.slice(end, end + 2)))

/** Finds added tokens such as `<|im_end|>`, and leaves the text between them, never empty, to `encode`. */
export function withAddedTokens(added: NonNullable<TokenizerJson['added_tokens']>, encode: EncodePiece): EncodePiece {
  const byText = new Map(added.filter(({ content }) => content).map(token => [token.content, token]))
  // Longest first, because one may be a prefix of another.
  const texts = [...byText.keys()].sort((a, b) => b.length - a.length)
  const pattern = texts.length > 0 ? new RegExp(texts.map(escaped).join('|'), 'g') : undefined
  return (text, tokens, isFirst) => {
    let done = 0
    const encodeUpTo = (end: number): void => {
      if (end > done) encode(text.slice(done, end), tokens, isFirst && done === 0)
    }
    for (const { 0: content, index } of pattern ? text.matchAll(pattern) : []) {
      const { id, single_word, lstrip, rstrip } = byText.get(content)!
      const end = index + content.length
      if (single_word && isInWord(text, index, end)) continue
      encodeUpTo(lstrip ? beforeSpaces(text, index, done) : index)
      tokens.push(id)
      done = rstrip ? afterSpaces(text, end) : end
    }
    encodeUpTo(text.length)
  }
}

/** The tokens of a whole text. */
export function encodeText(encode: EncodePiece, text: string): Int32Array {
  const tokens: number[] = []
  encode(text, tokens, true)
  return new Int32Array(tokens)
}

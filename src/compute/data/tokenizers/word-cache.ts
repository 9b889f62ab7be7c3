import type { EncodePiece } from '../encoding/added-tokens.ts'

/** Size of the cache in words: some tens of megabytes. A full cache is cleared. */
const MOST_WORDS = 1 << 17
/** The longest word that is cached, in characters. Longer words are rarely seen again. */
const LONGEST_WORD = 64

/** Encodes text word by word, with a cache: the tokens of a word do not depend on its context. */
export function cachingWords(
  wordsOf: (part: string, isFirst: boolean) => readonly string[],
  encode: (word: string) => readonly number[],
): EncodePiece {
  const known = new Map<string, readonly number[]>()
  const tokensOf = (word: string) => {
    const found = known.get(word)
    if (found) return found
    if (word.length > LONGEST_WORD) return encode(word)
    const tokens = encode(word)
    if (known.size >= MOST_WORDS) known.clear()
    known.set(copyOf(word), tokens)
    return tokens
  }
  return (part, tokens, isFirst) => {
    for (const word of wordsOf(part, isFirst)) for (const token of tokensOf(word)) tokens.push(token)
  }
}

/** Copies a part of a text, because a slice would hold the whole text in memory. */
const copyOf = (part: string): string => [...part].join('')

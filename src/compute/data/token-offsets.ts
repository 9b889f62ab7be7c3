import type { Tokenizer } from './tokenizer.ts'

/** The text, where each token begins in it, and its end. A character of several tokens begins with the first of them. */
export function tokenOffsets(tokenizer: Tokenizer, tokens: readonly number[]): { text: string; starts: number[] } {
  const decoder = tokenizer.decoder()
  let text = ''
  const starts = tokens.map(token => {
    const start = text.length
    text += decoder.push(token)
    return start
  })
  text += decoder.end()
  return { text, starts: [...starts, text.length] }
}

import { encodeText, withAddedTokens } from '../encoding/added-tokens.ts'
import { gpt2Words } from '../encoding/split-text.ts'
import { mergeBytes } from './merge-bytes.ts'
import { bytePieces, type Tokenizer } from './tokenizer.ts'
import { byteLevelJson } from './tokenizer-json.ts'
import { cachingWords } from './word-cache.ts'

const END_OF_TEXT = '<|endoftext|>'
const nothing = new Uint8Array(0)
const utf8 = new TextEncoder()

/**
 * The byte-pair encoding of GPT-2 (Radford et al. 2019) with the ranks of gpt-tokenizer, 50,257 tokens. `<|endoftext|>` in
 * the text is encoded as the special token, as in Hugging Face's tokenizer. The ranks are loaded on demand, because
 * they take about 0.1 s and 10 MB.
 */
export async function gpt2Tokenizer(): Promise<Tokenizer> {
  const ordinaryPieces = await readPieces()
  const endOfText = ordinaryPieces.length
  const pieces = [...ordinaryPieces, utf8.encode(END_OF_TEXT)]
  // Not the package's encoder: it splits words at JavaScript's white space, and takes quadratic time for a long one.
  let ranks: ReadonlyMap<string, number> | undefined
  const encodeWord = (word: string) => {
    ranks ??= new Map(ordinaryPieces.map((piece, rank) => [charactersOf(piece), rank]))
    const bytes = charactersOf(utf8.encode(word))
    const whole = ranks.get(bytes)
    return whole === undefined ? mergeBytes(bytes, ranks) : [whole]
  }
  const encode = withAddedTokens([{ id: endOfText, content: END_OF_TEXT }], cachingWords(gpt2Words, encodeWord))
  return {
    id: 'gpt2',
    vocabulary: pieces.length,
    encode: text => encodeText(encode, text),
    ...bytePieces(token => pieces[token] ?? nothing),
    json: () => byteLevelJson({ pieces: ordinaryPieces, special: [END_OF_TEXT], words: true }),
  }
}

async function readPieces(): Promise<Uint8Array[]> {
  const { default: ranks } = await import('gpt-tokenizer/bpeRanks/r50k_base')
  return ranks.map(piece => (typeof piece === 'string' ? utf8.encode(piece) : Uint8Array.from(piece)))
}

/** Returns a string with one character for each byte. */
function charactersOf(bytes: Uint8Array): string {
  return Array.from(bytes, byte => String.fromCharCode(byte)).join('')
}

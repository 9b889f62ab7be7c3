import { isDeepStrictEqual } from 'node:util'
import { invalidTokenizer } from '../../compute/data/parse-tokenizer.ts'
import type { TokenizerJson } from '../../compute/data/tokenizer-json.ts'
import type { LanguageModel } from '../language-model.ts'
import { ggufTokens, PREFIX, tokenKinds } from './gguf-tokens.ts'
import { prefixed, type StoredValues, valuesOf } from './header-bytes.ts'
import { storedSentencePieces } from './sentence-pieces.ts'
import { storedByteLevels } from './stored-byte-levels.ts'

type DescribedTokens = Pick<LanguageModel, 'name' | 'tokenizer' | 'chat' | 'begins' | 'ends'>

interface Token {
  text: string
  kind: number
}

/** Its tokens depend on how words are split: by case, digits, punctuation and spaces. */
const SAMPLE = `The whale's 1851 edition had 135 chapters; I'VE read "them"... (all!)\n\n\tno  more than   3,000,000 words?\r\n
  for (let i = 0; i < 10; i++) { sum += x_1[i] }   Où est l'été? Ich weiß nicht. 鯨は大きい。 Кит — 🐳🐳 ½ ²\n`

/**
 * The part of a GGUF header from which a model's tokenizer and template can be read again.
 * @param size tokens with an embedding, often more than the tokenizer has
 * @throws MurmurError `TOKENIZER_INVALID` if GGUF has no name for how the tokenizer splits text
 */
export async function tokenMetadata(model: DescribedTokens, size: number): Promise<StoredValues> {
  const json = model.tokenizer.json()
  const tokens = tokensOf(json, size)
  const common = commonMetadata(model, tokens)
  const expected = model.tokenizer.encode(SAMPLE)
  for (const encoding of encodingsOf(json, tokens)) {
    const metadata = prefixed(PREFIX, { ...common, ...encoding })
    const { tokenizer } = await ggufTokens(valuesOf(metadata), model.name)
    if (isDeepStrictEqual(tokenizer.encode(SAMPLE), expected)) return metadata
  }
  throw invalidTokenizer(model.name, 'expected one that splits text in a way that GGUF files can name')
}

function tokensOf({ model = {}, added_tokens: added = [] }: TokenizerJson, size: number): Token[] {
  const tokens = Array.from({ length: size }, (_, id) => ({ text: `[PAD${id}]`, kind: tokenKinds.unused }))
  for (const [text, id] of Object.entries(model.vocab ?? {})) {
    const isByte = model.byte_fallback === true && /^<0x[0-9A-F]{2}>$/.test(text)
    tokens[id as number] = { text, kind: isByte ? tokenKinds.byte : tokenKinds.normal }
  }
  for (const { id, content: text, special = true } of added) {
    tokens[id] = { text, kind: special ? tokenKinds.control : tokenKinds.userDefined }
  }
  return tokens
}

function commonMetadata({ chat, begins, ends }: DescribedTokens, tokens: readonly Token[]): StoredValues {
  const { jinja, bos_token, eos_token } = chat.source ?? {}
  const begin = begins[0] ?? idOf(bos_token, tokens)
  const end = idOf(eos_token, tokens) ?? ends[0]
  return {
    'ggml.tokens': { type: 'string', value: tokens.map(({ text }) => text) },
    'ggml.token_type': { type: 'int32', value: tokens.map(({ kind }) => kind) },
    'ggml.add_bos_token': { type: 'boolean', value: begins.length > 0 },
    ...(begin !== undefined && { 'ggml.bos_token_id': { type: 'uint32', value: begin } }),
    ...(end !== undefined && { 'ggml.eos_token_id': { type: 'uint32', value: end } }),
    ...(jinja !== undefined && { chat_template: { type: 'string', value: jinja } }),
  }
}

function idOf(text: string | undefined, tokens: readonly Token[]): number | undefined {
  const id = tokens.findIndex(token => token.text === text)
  return id < 0 ? undefined : id
}

/** What may describe the encoding, the most probable first. */
function encodingsOf(json: TokenizerJson, tokens: readonly Token[]): StoredValues[] {
  if (json.model?.type !== 'BPE') return []
  const texts = tokens.map(({ text }) => text)
  return json.model.byte_fallback ? storedSentencePieces(json.model, texts) : storedByteLevels(json)
}

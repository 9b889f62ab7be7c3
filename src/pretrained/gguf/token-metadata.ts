import { isDeepStrictEqual } from 'node:util'
import { invalidTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import { byteAlphabet, type TokenizerJson, tokenTexts } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { exportedTemplate, type ModelTokens } from '../language-model.ts'
import { ggufTokens, PREFIX, tokenKinds } from './gguf-tokens.ts'
import { prefixed, type StoredValues, valuesOf } from './header-bytes.ts'
import { storedSentencePieces } from './sentence-pieces.ts'
import { exactGeneration } from './stored-sampling.ts'
import { wordSplits } from './word-splits.ts'

type DescribedTokens = ModelTokens & { name: string }

interface Token {
  text: string
  kind: number
}

/** A text whose tokens depend on how words are split: by case, digits, punctuation and spaces. */
const SAMPLE = `The whale's 1851 edition had 135 chapters; I'VE read "them"... (all!)\n\n\tno  more than   3,000,000 words?\r\n
  for (let i = 0; i < 10; i++) { sum += x_1[i] }   Où est l'été? Ich weiß nicht. 鯨は大きい。 Кит — 🐳🐳 ½ ²\n`

export interface TokenMetadata {
  metadata: StoredValues
  /** Warnings of where llama.cpp will treat the file differently from murmur. */
  warnings: string[]
}

/** The number of end tokens that llama.cpp has keys for. */
const MOST_ENDS = 3

/**
 * Builds the GGUF metadata from which murmur and llama.cpp read a model's tokenizer and template. It tries each
 * encoding that GGUF can name, until one gives a sample text the same tokens.
 * @param size the number of tokens with an embedding, often more than the tokenizer has
 * @param general the rest of the header
 * @throws MurmurError `TOKENIZER_INVALID` if GGUF has no name for how the tokenizer splits text
 */
export async function tokenMetadata(
  model: DescribedTokens,
  size: number,
  general: StoredValues = {},
): Promise<TokenMetadata> {
  const json = model.tokenizer.json()
  const tokens = tokensOf(json, size).map(withPlainSpaces)
  const common: StoredValues = {
    ...commonMetadata(model, tokens),
    ...boundaries(model, tokens),
    chat_template: { type: 'string', value: exportedTemplate(model) },
  }
  const warnings = boundaryWarnings(model, tokens)
  for (const encoding of encodingsOf(json, tokens)) {
    const metadata = prefixed(PREFIX, { ...common, ...encoding })
    const { tokenizer } = await ggufTokens(valuesOf({ ...general, ...metadata }), model.name)
    const differs = (text: string): boolean => !isDeepStrictEqual(tokenizer.encode(text), model.tokenizer.encode(text))
    if (differs(SAMPLE)) continue
    const lost = edgeCases(json).find(differs)
    if (lost === undefined) return { metadata, warnings }
    const warning = `GGUF cannot describe this tokenizer exactly: llama.cpp will give texts such as ${JSON.stringify(lost)} other tokens than the model was trained on. murmur reads the file exactly`
    return { metadata: { ...metadata, ...prefixed(PREFIX, embedded(model)) }, warnings: [...warnings, warning] }
  }
  throw invalidTokenizer(model.name, 'expected one that splits text in a way that GGUF files can name')
}

/**
 * Builds tokenizer metadata that only murmur reads. It holds any tokenizer, and does not change when llama.cpp's names
 * for tokenizers do.
 */
export function exactTokenMetadata(model: ModelTokens, size: number): StoredValues {
  const common = commonMetadata(model, tokensOf(model.tokenizer.json(), size))
  return { ...prefixed(PREFIX, { ...common, ...embedded(model) }), ...exactGeneration(model) }
}

const embedded = ({ tokenizer, begins }: ModelTokens): StoredValues => ({
  'murmur.json': { type: 'string', value: JSON.stringify(tokenizer.json()) },
  ...(begins.length > 0 && { 'murmur.begin_token_ids': { type: 'int32', value: begins } }),
})

/** Returns texts that test what GGUF has no keys for: spaces around added tokens, and Unicode normalization. */
const edgeCases = ({ added_tokens: added = [] }: TokenizerJson): string[] => [
  ...added.flatMap(({ content }) => [`a${content}the`, `a ${content} the`]),
  ' the',
  'cafe\u0301',
]

function tokensOf(json: TokenizerJson, size: number): Token[] {
  const { model = {}, added_tokens: added = [] } = json
  const tokens = Array.from({ length: size }, (_, id) => ({ text: `[PAD${id}]`, kind: tokenKinds.unused }))
  for (const [id, text] of tokenTexts(json).entries()) {
    if (text === undefined) continue
    const isByte = model.byte_fallback === true && /^<0x[0-9A-F]{2}>$/.test(text)
    tokens[id] = { text, kind: isByte ? tokenKinds.byte : tokenKinds.normal }
  }
  for (const { id, content: text, special = true } of added) {
    tokens[id] = { text, kind: special ? tokenKinds.control : tokenKinds.userDefined }
  }
  return tokens
}

/**
 * Marks runs of SentencePiece's space as normal tokens. Gemma lists them among its added tokens, which llama.cpp would
 * print as they are spelled.
 */
const withPlainSpaces = (token: Token): Token =>
  token.kind === tokenKinds.userDefined && /^▁+$/.test(token.text) ? { ...token, kind: tokenKinds.normal } : token

function commonMetadata({ chat, ends, special = {} }: ModelTokens, tokens: readonly Token[]): StoredValues {
  return {
    'ggml.tokens': { type: 'string', value: tokens.map(({ text }) => text) },
    'ggml.token_type': { type: 'int32', value: tokens.map(({ kind }) => kind) },
    ...tokenIds({ bos: special.bos, eos: special.eos, padding: special.pad, unknown: special.unk }),
    ...(ends.length > 0 && { 'ggml.eos_token_ids': { type: 'int32', value: ends } }),
    ...(chat.source && { chat_template: { type: 'string', value: chat.source.jinja } }),
  }
}

/** Returns the keys for the tokens that begin and end a text, as llama.cpp looks for them. */
function boundaries({ chat, begins, ends, special }: ModelTokens, tokens: readonly Token[]): StoredValues {
  const bos = begins[0] ?? special?.bos ?? idOf(chat.source?.bos_token, tokens)
  const eos = special?.eos ?? idOf(chat.source?.eos_token, tokens) ?? ends[0]
  const [eot, eom] = ends.filter(id => id !== eos)
  return {
    'ggml.add_bos_token': { type: 'boolean', value: begins.length > 0 },
    ...tokenIds({ bos, eos, eot, eom }),
    ...(eos === undefined && neverEnding(tokens)),
  }
}

/**
 * Returns the keys for a model without an end token. llama.cpp would stop at token 11, often the comma, so it is given
 * the byte 0xFF, which no UTF-8 text has.
 */
const neverEnding = (tokens: readonly Token[]): StoredValues => ({
  ...tokenIds({ eos: idOf('<0xFF>', tokens) ?? idOf(byteAlphabet()[0xff], tokens) }),
  'murmur.has_eos_token': { type: 'boolean', value: false },
})

function boundaryWarnings(model: ModelTokens, tokens: readonly Token[]): string[] {
  const warnings: string[] = []
  if (model.ends.length > MOST_ENDS) {
    warnings.push(`llama.cpp may stop at only ${MOST_ENDS} of the model's ${model.ends.length} end tokens`)
  }
  const bos = tokens[model.begins[0] ?? -1]?.text
  if (bos !== undefined && ![bos, 'bos_token'].some(text => exportedTemplate(model).includes(text))) {
    warnings.push(
      `llama.cpp begins chats with ${JSON.stringify(bos)}, unlike the model's template: start it with --override-kv tokenizer.ggml.add_bos_token=bool:false`,
    )
  }
  return warnings
}

function tokenIds(ids: Readonly<Record<string, number | undefined>>): StoredValues {
  return Object.fromEntries(
    Object.entries(ids).flatMap(([role, value]) =>
      value === undefined ? [] : [[`ggml.${role}_token_id`, { type: 'uint32', value }]],
    ),
  )
}

function idOf(text: string | undefined, tokens: readonly Token[]): number | undefined {
  const id = tokens.findIndex(token => token.text === text)
  return id < 0 ? undefined : id
}

/** Returns the candidates for a tokenizer's GGUF metadata, the most probable first. */
function encodingsOf(json: TokenizerJson, tokens: readonly Token[]): StoredValues[] {
  if (!json.model?.merges) return [] // older files have no `type`
  const texts = tokens.map(({ text }) => text)
  return json.model.byte_fallback ? storedSentencePieces(json.model, texts) : storedByteLevels(json)
}

/**
 * Returns the candidates for a byte-level BPE tokenizer's GGUF metadata, one for each way to split words that GGUF can
 * name. Those that match the tokenizer's own come first.
 */
function storedByteLevels({ model = {}, pre_tokenizer: own }: TokenizerJson): StoredValues[] {
  const { merges = [], ignore_merges = false } = model
  const pairs = merges.map(pair => (typeof pair === 'string' ? pair : pair.join(' ')))
  const splits = Object.entries(wordSplits).filter(([, { ignoreMerges }]) => ignoreMerges === ignore_merges)
  const [same = [], others = []] = [true, false].map(isSame =>
    splits.filter(([, { preTokenizer }]) => isSameSplit(preTokenizer, own) === isSame),
  )
  return [...same, ...others].map(([name]) => ({
    'ggml.model': { type: 'string', value: 'gpt2' },
    'ggml.pre': { type: 'string', value: name },
    'ggml.merges': { type: 'string', value: pairs },
  }))
}

/** Whether two pre-tokenizers split alike. Files differ in flags such as `invert`, so equal patterns count too. */
function isSameSplit(known: object, own: TokenizerJson['pre_tokenizer']): boolean {
  const patternsOf = (split: unknown) => JSON.stringify(split ?? null).match(/"Regex":"(\\.|[^"\\])*"/g) ?? split
  return isDeepStrictEqual(patternsOf(known), patternsOf(own))
}

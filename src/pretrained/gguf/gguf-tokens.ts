import * as z from 'zod'
import { endTokens, type SpecialToken } from '../../compute/data/chat/text-format.ts'
import { parseTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import { chatOf, type ModelTokens } from '../language-model.ts'
import { readFields } from '../read-fields.ts'
import { byteLevel } from './byte-level.ts'
import type { Encoding } from './encoding.ts'
import type { GgufHeader } from './gguf-header.ts'
import { sentencePieces } from './sentence-pieces.ts'
import { ggufGeneration } from './stored-sampling.ts'
import { stripsSpaces } from './stripped-spaces.ts'

/** The prefix of the header's keys for the tokenizer and the chat template. */
export const PREFIX = 'tokenizer.'

/** The readers of tokenizers, by the value of `tokenizer.ggml.model`. */
const encodings = { gpt2: byteLevel, llama: sentencePieces }

const encodingSchema = z.object({ 'ggml.model': z.enum(['gpt2', 'llama']) })

const schema = z.object({
  'ggml.tokens': z.array(z.string()).min(1),
  'ggml.token_type': z.array(z.int()).default([]),
  'ggml.bos_token_id': z.int().optional(),
  'ggml.eos_token_id': z.int().optional(),
  'ggml.eot_token_id': z.int().optional(),
  'ggml.eom_token_id': z.int().optional(),
  'ggml.eos_token_ids': z.array(z.int()).default([]),
  'ggml.padding_token_id': z.int().optional(),
  'ggml.unknown_token_id': z.int().optional(),
  // This is not the standard key `huggingface.json`, because stored runs pin the tokenizer that is derived from files
  // which have that key.
  'murmur.json': z.string().default(''),
  'murmur.begin_token_ids': z.array(z.int()).default([]),
  'ggml.add_bos_token': z.boolean().optional(),
  chat_template: z.string().optional(),
})

type TokenFields = z.output<typeof schema>

/**
 * Reads the tokenizer, chat template and special tokens from a GGUF header.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`
 */
export async function ggufTokens(metadata: GgufHeader['metadata'], path: string): Promise<ModelTokens> {
  const own = metadata.entries().filter(([key]) => key.startsWith(PREFIX))
  const values = Object.fromEntries(own.map(([key, value]) => [key.slice(PREFIX.length), value]))
  if (values['murmur.has_eos_token'] === false) delete values['ggml.eos_token_id'] // a stand-in for llama.cpp
  const source = { path, prefix: PREFIX, values }
  const encoding =
    'murmur.json' in values ? undefined : encodings[readFields(encodingSchema, source)['ggml.model']](source)
  const fields = readFields(schema, source)
  const { 'ggml.tokens': tokens, 'ggml.bos_token_id': bos, 'ggml.eos_token_id': eos } = fields
  const { json, begins, ends } = encoding ? derived(fields, encoding, metadata) : embedded(fields)
  return {
    tokenizer: await parseTokenizer(new TextEncoder().encode(json), path),
    chat: chatOf(path, fields.chat_template, { bos_token: tokens[bos ?? -1], eos_token: tokens[eos ?? -1] }),
    begins,
    ends,
    special: { bos, eos, pad: fields['ggml.padding_token_id'], unk: fields['ggml.unknown_token_id'] },
    ...ggufGeneration(metadata, path),
  }
}

type StoredTokenizer = Pick<ModelTokens, 'begins' | 'ends'> & { json: string }

/** Takes the tokenizer.json that murmur has embedded in the header. */
function embedded(fields: TokenFields): StoredTokenizer {
  const { 'murmur.json': json, 'murmur.begin_token_ids': begins, 'ggml.eos_token_ids': ends } = fields
  return { json, begins, ends }
}

/** Derives a tokenizer.json from llama.cpp's keys. */
function derived(fields: TokenFields, encoding: Encoding, metadata: GgufHeader['metadata']): StoredTokenizer {
  const special = specialTokens(fields).map(token =>
    stripsSpaces(metadata, token.content) ? { ...token, rstrip: true } : token,
  )
  const begin = fields['ggml.bos_token_id']
  const addsBegin = fields['ggml.add_bos_token'] ?? encoding.begins
  // Gemma's files do not declare the end of a turn, and their </s> is an HTML tag.
  const turn = special.find(({ content }) => content === '<end_of_turn>')?.id
  const ends = [fields['ggml.eos_token_id'], fields['ggml.eot_token_id'], fields['ggml.eom_token_id'], turn]
  const candidates = special.filter(({ content }) => turn === undefined || content !== '</s>')
  return {
    json: JSON.stringify(tokenizerJson(fields, special, encoding)),
    begins: addsBegin && begin !== undefined ? [begin] : [],
    ends: endTokens(candidates, [...ends.filter(token => token !== undefined), ...fields['ggml.eos_token_ids']]),
  }
}

/** llama.cpp's numbers for the kinds of token. */
export const tokenKinds = { normal: 1, unknown: 2, control: 3, userDefined: 4, unused: 5, byte: 6 }

const specialTokens = ({ 'ggml.tokens': tokens, 'ggml.token_type': types }: TokenFields): SpecialToken[] =>
  tokens.flatMap((content, id) =>
    types[id] === tokenKinds.control || types[id] === tokenKinds.userDefined ? [{ id, content }] : [],
  )

/** Builds the content of a Hugging Face tokenizer.json. Stored runs pin its hash, so not a byte may change. */
function tokenizerJson(
  { 'ggml.tokens': tokens }: TokenFields,
  special: readonly SpecialToken[],
  { json, model }: Encoding,
): object {
  return {
    version: '1.0',
    added_tokens: special.map(token => ({ ...token, special: true, normalized: false })),
    post_processor: null,
    ...json,
    model: { type: 'BPE', vocab: Object.fromEntries(tokens.map((token, id) => [token, id])), ...model },
  }
}

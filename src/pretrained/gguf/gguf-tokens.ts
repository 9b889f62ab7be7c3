import * as z from 'zod'
import { parseTokenizer } from '../../compute/data/parse-tokenizer.ts'
import { chatOf } from '../chat-of.ts'
import { endTokens, type SpecialToken } from '../end-tokens.ts'
import type { LanguageModel } from '../language-model.ts'
import { readFields } from '../read-fields.ts'
import { byteLevel } from './byte-level.ts'
import type { Encoding } from './encoding.ts'
import type { GgufHeader } from './gguf-header.ts'
import { sentencePieces } from './sentence-pieces.ts'

/** Of what a header says of tokens and template. */
export const PREFIX = 'tokenizer.'

/** By the values of `tokenizer.ggml.model`. */
const encodings = { gpt2: byteLevel, llama: sentencePieces }

const schema = z.object({
  'ggml.model': z.enum(['gpt2', 'llama']),
  'ggml.tokens': z.array(z.string()).min(1),
  'ggml.token_type': z.array(z.int()).default([]),
  'ggml.bos_token_id': z.int().optional(),
  'ggml.eos_token_id': z.int().optional(),
  'ggml.eot_token_id': z.int().optional(),
  'ggml.add_bos_token': z.boolean().optional(),
  chat_template: z.string().optional(),
})

type TokenFields = z.output<typeof schema>

/** How a GGUF file's model reads and writes text. @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID` */
export async function ggufTokens(
  metadata: GgufHeader['metadata'],
  path: string,
): Promise<Pick<LanguageModel, 'tokenizer' | 'chat' | 'begins' | 'ends'>> {
  const own = metadata.entries().filter(([key]) => key.startsWith(PREFIX))
  const values = Object.fromEntries(own.map(([key, value]) => [key.slice(PREFIX.length), value]))
  const source = { path, prefix: PREFIX, values }
  const fields = readFields(schema, source)
  const encoding = encodings[fields['ggml.model']](source)
  const { 'ggml.bos_token_id': begin, 'ggml.eos_token_id': end, 'ggml.eot_token_id': endOfTurn } = fields
  const special = specialTokens(fields)
  const textOf = (token: number | undefined) => (token === undefined ? undefined : fields['ggml.tokens'][token])
  const addsBegin = fields['ggml.add_bos_token'] ?? encoding.begins
  return {
    tokenizer: await parseTokenizer(
      new TextEncoder().encode(JSON.stringify(tokenizerJson(fields, special, encoding))),
      path,
    ),
    chat: chatOf(path, fields.chat_template, { bos_token: textOf(begin), eos_token: textOf(end) }),
    begins: addsBegin && begin !== undefined ? [begin] : [],
    ends: endTokens(
      special,
      [end, endOfTurn].filter(token => token !== undefined),
    ),
  }
}

/** What kind of token each is, by llama.cpp's numbers. */
export const tokenKinds = { normal: 1, unknown: 2, control: 3, userDefined: 4, unused: 5, byte: 6 }

const specialTokens = ({ 'ggml.tokens': tokens, 'ggml.token_type': types }: TokenFields): SpecialToken[] =>
  tokens.flatMap((content, id) =>
    types[id] === tokenKinds.control || types[id] === tokenKinds.userDefined ? [{ id, content }] : [],
  )

/** The content of a Hugging Face tokenizer.json. */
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

import { join } from 'node:path'
import * as z from 'zod'
import { endTokens } from '../../compute/data/end-tokens.ts'
import { parseImportedTokenizer, parseTokenizer } from '../../compute/data/parse-tokenizer.ts'
import { readTokenizer } from '../../compute/data/read-tokenizer.ts'
import type { Tokenizer } from '../../compute/data/tokenizer.ts'
import { tokenTexts } from '../../compute/data/tokenizer-json.ts'
import { chatOf } from '../chat-of.ts'
import type { ModelTokens, SpecialTokenIds } from '../language-model.ts'
import { readFields } from '../read-fields.ts'
import { readJson, readText } from './read-json.ts'

type Json = Readonly<Record<string, unknown>>

/** A token's text, or an object that has it. */
const tokenText = z
  .union([z.string(), z.object({ content: z.string() }).transform(({ content }) => content)], "expected a token's text")
  .nullish()

/** One template, or several by name, of which models use the first for plain conversations. */
const templates = z
  .union(
    [
      z.string(),
      z
        .array(z.object({ name: z.string(), template: z.string() }))
        .transform(list => list.find(({ name }) => name === 'default')?.template),
    ],
    'expected a template or several with names',
  )
  .nullish()
  .transform(template => template ?? undefined)

const namedSchema = z.object({ bos_token: tokenText, eos_token: tokenText, pad_token: tokenText, unk_token: tokenText })
const settingsSchema = namedSchema.extend({ chat_template: templates })

const oneOrMore = z
  .union([z.int(), z.array(z.int())], 'expected one token or several')
  .nullish()
  .transform(tokens => [tokens ?? []].flat())

const endSchema = z.object({ eos_token_id: oneOrMore })

/**
 * How the model of a folder reads and writes text.
 * @param config the folder's config.json
 * @throws MurmurError `TOKENIZER_INVALID`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function folderTokens(path: string, config: Json): Promise<ModelTokens> {
  const file = join(path, 'tokenizer.json')
  const content = await readTokenizer(file)
  const tokenizer = await withinEmbedding(await parseImportedTokenizer(content, file), config, file)
  const { added_tokens: added, post_processor: processor } = readFields(tokenizerSchema, {
    path: file,
    values: { ...tokenizer.json() },
  })
  const settings = readFields(settingsSchema, {
    path,
    prefix: 'tokenizer_config.json: ',
    values: await readJson(path, 'tokenizer_config.json'),
  })
  const older = readFields(namedSchema, {
    path,
    prefix: 'special_tokens_map.json: ',
    values: await readJson(path, 'special_tokens_map.json'),
  })
  const { chat_template: template, ...named } = { ...older, ...settings }
  const texts = tokenTexts(tokenizer.json())
  const special = specialIds(named, config, texts)
  const bos_token = named.bos_token ?? texts[special.bos ?? -1]
  const eos_token = named.eos_token ?? texts[special.eos ?? -1]
  const generation = { prefix: 'generation_config.json: ', values: await readJson(path, 'generation_config.json') }
  // transformers heeds the first file that names any.
  const declared = [
    ...[generation, { prefix: 'config.json: ', values: config }].map(
      fields => readFields(endSchema, { path, ...fields }).eos_token_id,
    ),
    added.filter(({ content }) => content === eos_token).map(({ id }) => id),
  ]
  // Git on Windows may check it out with CRLF, which Python reads as LF.
  const ownFile = (await readText(path, 'chat_template.jinja'))?.replaceAll('\r\n', '\n')
  return {
    tokenizer,
    chat: chatOf(path, ownFile ?? template, { bos_token, eos_token }),
    special,
    begins: beginTokens(processor),
    ends: endTokens(
      added.filter(({ special }) => special),
      declared.find(tokens => tokens.length > 0) ?? [],
    ),
  }
}

/** Text-only Gemma 3 ships the multimodal tokenizer, whose image token has no embedding. Such special tokens become plain text. */
async function withinEmbedding(tokenizer: Tokenizer, { vocab_size: size }: Json, file: string): Promise<Tokenizer> {
  if (typeof size !== 'number' || tokenizer.vocabulary <= size) return tokenizer
  const json = tokenizer.json()
  const added_tokens = json.added_tokens?.filter(({ id, special }) => id < size || !special)
  return await parseTokenizer(new TextEncoder().encode(JSON.stringify({ ...json, added_tokens })), file)
}

/** GPT-2's tokenizer_config.json names no tokens: config.json fills in, except where `null` says that there is none. */
function specialIds(named: z.output<typeof namedSchema>, config: Json, texts: readonly string[]): SpecialTokenIds {
  const idOf = (role: keyof SpecialTokenIds): number | undefined => {
    const text = named[`${role}_token`]
    if (text === null) return undefined
    const id = text === undefined ? [config[`${role}_token_id`]].flat()[0] : texts.indexOf(text)
    return typeof id === 'number' && id in texts ? id : undefined
  }
  return { bos: idOf('bos'), eos: idOf('eos'), pad: idOf('pad'), unk: idOf('unk') }
}

/** Puts special tokens around a text, `A`. */
const templateProcessing = z.object({
  single: z.array(z.object({ SpecialToken: z.object({ id: z.string() }).optional() })),
  special_tokens: z.record(z.string(), z.object({ ids: z.array(z.int()) })),
})

const tokenizerSchema = z.object({
  added_tokens: z
    .array(z.object({ id: z.int(), content: z.string(), special: z.boolean().default(false) }))
    .default([]),
  post_processor: z.unknown(),
})

/** What a tokenizer puts in front of every text. */
function beginTokens(processor: unknown): number[] {
  const several = z.object({ processors: z.array(z.unknown()) }).safeParse(processor)
  if (several.success) return several.data.processors.flatMap(beginTokens)
  const { data } = templateProcessing.safeParse(processor)
  if (!data) return []
  const text = data.single.findIndex(({ SpecialToken }) => !SpecialToken)
  return data.single.slice(0, text).flatMap(({ SpecialToken }) => data.special_tokens[SpecialToken!.id]?.ids ?? [])
}

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { endTokens } from '../../compute/data/chat/text-format.ts'
import { parseImportedTokenizer, parseTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import { readTokenizer } from '../../compute/data/tokenizers/read-tokenizer.ts'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { type TokenizerJson, tokenTexts } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { generationOf } from '../generation-settings.ts'
import { chatOf, type ModelTokens, type SpecialTokenIds } from '../language-model.ts'
import { readFields } from '../read-fields.ts'
import { tagWholeFloat } from './config-floats.ts'
import { withDeclaredTokens } from './declared-tokens.ts'
import { folderTemplate } from './folder-template.ts'
import { readJson, readTaggedConfig } from './read-json.ts'
import { fieldsIn, readTokenSettings, type TokenSettings } from './token-settings.ts'
import { withClassSettings } from './tokenizer-class.ts'

type Json = Readonly<Record<string, unknown>>

const GENERATION = 'generation_config.json'

const oneOrMore = z
  .union([z.int(), z.array(z.int())], 'expected one token or several')
  .nullish()
  .transform(tokens => [tokens ?? []].flat())

const endSchema = z.object({ eos_token_id: oneOrMore })

/**
 * Reads the tokenizer, chat template and special tokens of a model's or adapter's folder.
 * docs/reference/model-folders.md lists the files and keys.
 * @param config the folder's config.json, whose `vocab_size` says which tokens have an embedding
 * @param base the tokens of an adapter's base, which fill in what its folder lacks
 * @throws MurmurError `TOKENIZER_INVALID`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function folderTokens(path: string, config: Json, base?: ModelTokens): Promise<ModelTokens> {
  const { tokenizer, settings } = await folderTokenizer(path, config, base?.tokenizer)
  const { padding } = readFields(tokenizerSchema, { path, values: { ...tokenizer.json() } })
  const named = {
    ...(base && namedTokens(base, tokenizer)),
    ...(padding && { pad_token: { content: padding.pad_token } }),
    ...settings.named,
  }
  const template = (await folderTemplate(path, named)) ?? base?.chat.source?.jinja
  // A token without a text can be neither trained nor generated.
  const isToken = (id: number): boolean => id >= 0 && id < tokenizer.vocabulary
  const tokens = await withRoles(path, config, { tokenizer, named, template }, isToken)
  if (!base) return { ...tokens, ...(await folderGeneration(path)) }
  // PEFT samples with the settings of the base. A tokenizer from a GGUF file does not itself say how a text begins.
  const begins = tokenizer.json().post_processor ? tokens.begins : base.begins
  return { ...tokens, begins, ends: [...new Set([...base.ends, ...tokens.ends])], generation: base.generation }
}

/** Returns the roles of a base's tokens, with the texts that an adapter's tokenizer has for them. */
function namedTokens({ special = {} }: ModelTokens, tokenizer: Tokenizer): TokenSettings['named'] {
  const texts = tokenTexts(tokenizer.json())
  const roles = Object.entries(special).filter(([, id = -1]) => id in texts)
  return Object.fromEntries(roles.map(([role, id]) => [`${role}_token`, { content: texts[id!]! }]))
}

/** Reads the generation settings. Like transformers, it uses config.json only if there is no generation_config.json. */
async function folderGeneration(path: string): Promise<Pick<ModelTokens, 'generation'>> {
  if (existsSync(join(path, GENERATION))) return generationOf(await readJson(path, GENERATION, tagWholeFloat))
  const config = await readTaggedConfig(path)
  return generationOf({ ...(config.text_config as Json), ...generationOf(config).generation })
}

/**
 * Reads only a folder's tokenizer. `content` is tokenizer.json byte for byte, unless the files beside it change it.
 * @throws MurmurError as `folderTokens`
 */
export async function folderTokenizer(
  path: string,
  config: Json,
  base?: Tokenizer,
): Promise<{ tokenizer: Tokenizer; content: Uint8Array; settings: TokenSettings }> {
  const file = join(path, 'tokenizer.json')
  const inherited = existsSync(file) ? undefined : base
  const stored = inherited ? encoded(inherited.json()) : await readTokenizer(file)
  const parsed = inherited ?? (await parseImportedTokenizer(stored, file))
  readFields(tokenizerSchema, { path: file, values: { ...parsed.json() } })
  const settings = await readTokenSettings(path)
  const rows = typeof config.vocab_size === 'number' ? config.vocab_size : undefined
  const own = inherited
    ? parsed.json()
    : withClassSettings(parsed.json(), settings, await readJson(path, 'config.json'))
  const json = withinEmbedding(withDeclaredTokens(path, own, settings, rows), rows)
  if (json === parsed.json()) return { tokenizer: parsed, content: stored, settings }
  const content = encoded(json)
  return { tokenizer: await parseTokenizer(content, file), content, settings }
}

export const encoded = (json: TokenizerJson): Uint8Array => new TextEncoder().encode(JSON.stringify(json))

/** Finds the tokens that begin, end and pad a text. `isEnd` tells whether a declared end token counts. */
export async function withRoles(
  path: string,
  config: Json,
  { tokenizer, named, template }: Pick<TokenSettings, 'named'> & { tokenizer: Tokenizer; template: string | undefined },
  isEnd: (token: number) => boolean,
): Promise<ModelTokens> {
  const { added_tokens: added, post_processor: processor } = readFields(tokenizerSchema, {
    path,
    values: { ...tokenizer.json() },
  })
  const texts = tokenTexts(tokenizer.json())
  const special = specialIds(named, config, texts)
  const bos_token = named.bos_token?.content ?? texts[special.bos ?? -1]
  const eos_token = named.eos_token?.content ?? texts[special.eos ?? -1]
  // transformers heeds the first file that names any.
  const declared = [
    ...[await fieldsIn(path, GENERATION), { path, prefix: 'config.json: ', values: config }].map(fields =>
      readFields(endSchema, fields).eos_token_id.filter(isEnd),
    ),
    added.filter(({ content }) => content === eos_token).map(({ id }) => id),
  ]
  return {
    tokenizer,
    chat: chatOf(path, template, { bos_token, eos_token }),
    special,
    begins: beginTokens(processor),
    ends: endTokens(
      added.filter(({ special }) => special),
      declared.find(tokens => tokens.length > 0) ?? [],
    ),
  }
}

/**
 * Drops the special tokens that have no embedding, so that they become plain text. Text-only Gemma 3, for one, ships
 * the multimodal tokenizer with its image token.
 */
export function withinEmbedding(json: TokenizerJson, rows: unknown): TokenizerJson {
  if (typeof rows !== 'number') return json
  const added_tokens = json.added_tokens?.filter(({ id, special }) => id < rows || !special)
  return added_tokens?.length === json.added_tokens?.length ? json : { ...json, added_tokens }
}

/**
 * Returns the ids of the special tokens. Where tokenizer_config.json names none, as in GPT-2, config.json fills in,
 * except where `null` says that there is none.
 */
function specialIds(named: TokenSettings['named'], config: Json, texts: readonly string[]): SpecialTokenIds {
  const idOf = (role: keyof SpecialTokenIds): number | undefined => {
    const token = named[`${role}_token`]
    if (token === null) return undefined
    const id = token === undefined ? [config[`${role}_token_id`]].flat()[0] : texts.indexOf(token.content)
    return typeof id === 'number' && id in texts ? id : undefined
  }
  return { bos: idOf('bos'), eos: idOf('eos'), pad: idOf('pad'), unk: idOf('unk') }
}

/** The post-processor that puts special tokens around a text, which it calls `A`. */
const templateProcessing = z.object({
  single: z.array(z.object({ SpecialToken: z.object({ id: z.string() }).optional() })),
  special_tokens: z.record(z.string(), z.object({ ids: z.array(z.int()) })),
})

const tokenizerSchema = z.object({
  added_tokens: z
    .array(z.object({ id: z.int(), content: z.string(), special: z.boolean().default(false) }))
    .default([]),
  post_processor: z.unknown(),
  padding: z.object({ pad_token: z.string() }).nullish().catch(undefined),
})

/** Returns the tokens that a tokenizer's post-processor puts in front of every text. */
function beginTokens(processor: unknown): number[] {
  const several = z.object({ processors: z.array(z.unknown()) }).safeParse(processor)
  if (several.success) return several.data.processors.flatMap(beginTokens)
  const { data } = templateProcessing.safeParse(processor)
  if (!data) return []
  const text = data.single.findIndex(({ SpecialToken }) => !SpecialToken)
  return data.single.slice(0, text).flatMap(({ SpecialToken }) => data.special_tokens[SpecialToken!.id]?.ids ?? [])
}

import * as z from 'zod'
import { invalidModel } from '../invalid-model.ts'
import { type Fields, readFields } from '../read-fields.ts'
import { readJson } from './read-json.ts'

const flag = z.boolean().optional()

const tokenObject = z.object({
  content: z.string(),
  single_word: flag,
  lstrip: flag,
  rstrip: flag,
  normalized: flag,
  special: flag,
})

/** A token as transformers' `AddedToken` describes it. Only some files state its id. */
export type DeclaredToken = z.output<typeof tokenObject> & { id?: number; file?: string }

const token = z.union(
  [z.string().transform((content): DeclaredToken => ({ content, special: true })), tokenObject],
  "expected a token's text",
)

/** The usual roles of special tokens, in the order in which transformers numbers those that are new. */
const ROLES = ['bos', 'eos', 'unk', 'sep', 'pad', 'cls', 'mask'].map(role => `${role}_token`)

const moreTokens = z.union([z.array(token), z.record(z.string(), token)], 'expected a list of tokens').nullish()

const rolesSchema = z.object(Object.fromEntries(ROLES.map(role => [role, token.nullish()])))
const listsSchema = z.object({ extra_special_tokens: moreTokens, additional_special_tokens: moreTokens })

const configSchema = z.object({
  added_tokens_decoder: z.record(z.string().regex(/^\d+$/), tokenObject, 'expected tokens by their ids').optional(),
  tokenizer_class: z.string().nullish(),
  legacy: z.boolean().nullish(),
  add_prefix_space: z.boolean().nullish(),
  fix_mistral_regex: z.boolean().nullish(),
})

/** The keys of tokenizer_config.json that would give other tokens than murmur's, with what they do. */
const REFUSED = {
  split_special_tokens: 'spells special tokens out as text',
  sanitize_control_tokens: 'spells special tokens in messages out as text',
  fast_tokenizer_files: "chooses the tokenizer's file by the version of transformers",
}

/** What the files beside a tokenizer.json say of it. */
export interface TokenSettings extends Omit<z.output<typeof configSchema>, 'added_tokens_decoder'> {
  /** The tokens with a role, by names such as `bos_token`. `null` says that there is none. */
  named: Readonly<Record<string, DeclaredToken | null | undefined>>
  /** The special tokens without a role. */
  extra: readonly DeclaredToken[]
  /** The tokens whose ids are declared, in the order of those ids. */
  numbered: readonly DeclaredToken[]
  /** Whether `numbered` overrides the added tokens of tokenizer.json, or the other way round. */
  overrides: boolean
}

export const fieldsIn = async (path: string, file: string): Promise<Fields> => ({
  path,
  prefix: `${file}: `,
  values: await readJson(path, file),
})

/** Returns the tokens with the usual roles that one file names. */
export const rolesIn = (fields: Fields): TokenSettings['named'] => readFields(rolesSchema, fields)

/**
 * Reads tokenizer_config.json. As in transformers, special_tokens_map.json and added_tokens.json count only where that has no
 * `added_tokens_decoder`, and the former then comes first.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readTokenSettings(path: string): Promise<TokenSettings> {
  const config = await fieldsIn(path, 'tokenizer_config.json')
  for (const [key, effect] of Object.entries(REFUSED))
    if (config.values[key])
      throw invalidModel(path, `tokenizer_config.json sets ${key}, which ${effect}: murmur does not, so remove the key`)
  const { added_tokens_decoder: decoder, ...options } = readFields(configSchema, config)
  const own = specialTokens(config)
  if (decoder) {
    const file = 'added_tokens_decoder of tokenizer_config.json'
    const numbered = Object.entries(decoder).map(([id, token]) => ({ ...token, id: Number(id), file }))
    return { ...options, named: own.named, extra: own.listed ?? [], numbered, overrides: true }
  }
  const map = specialTokens(await fieldsIn(path, 'special_tokens_map.json'))
  const named = { ...own.named, ...map.named }
  const extra = map.extra ? [...(own.listed ?? []), ...map.extra] : (own.listed ?? map.listed ?? [])
  const special = new Set([...ROLES.map(role => named[role]), ...(own.listed ?? [])].map(token => token?.content))
  const file = 'added_tokens.json'
  const numbered = Object.entries(readFields(z.record(z.string(), z.int().min(0)), await fieldsIn(path, file)))
    .map(([content, id]) => ({ content, id, file, special: special.has(content) }))
    .sort((a, b) => a.id - b.id)
  return { ...options, named, extra, numbered, overrides: false }
}

/**
 * Reads the special tokens of one file. `listed` is what `extra_special_tokens` or the older
 * `additional_special_tokens` holds, and `extra` only what the former does.
 */
function specialTokens(
  fields: Fields,
): Pick<TokenSettings, 'named'> & Partial<Record<'listed' | 'extra', DeclaredToken[]>> {
  const { extra_special_tokens: newer, additional_special_tokens: older } = readFields(listsSchema, fields)
  // A model may name further roles, such as `image_token`. Flags such as `add_bos_token` are no tokens.
  const further = Object.entries(fields.values).flatMap(([key, value]) => {
    const found = key.endsWith('_token') && token.safeParse(value).data
    return found ? [[key, found] as const] : []
  })
  const named = { ...Object.fromEntries(further), ...(!Array.isArray(newer) && newer), ...rolesIn(fields) }
  const [extra, additional] = [newer, older].map(list => (Array.isArray(list) ? list : undefined))
  return { named, extra, listed: extra?.length ? extra : (additional ?? extra) }
}

/** Returns the tokens that the settings call special, in the order in which transformers adds them. */
export function specialTokensOf({ named, extra }: TokenSettings): DeclaredToken[] {
  const roles = new Set([...ROLES, ...Object.keys(named)])
  return [...Array.from(roles, role => named[role] ?? []).flat(), ...extra]
}

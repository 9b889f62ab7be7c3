import { isDeepStrictEqual } from 'node:util'
import { type TokenizerJson, tokenTexts } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { invalidModel } from '../invalid-model.ts'
import { type DeclaredToken, specialTokensOf, type TokenSettings } from './token-settings.ts'

type AddedToken = NonNullable<TokenizerJson['added_tokens']>[number]

/** Builds an entry of `added_tokens`, with the defaults and the key order of Python's tokenizers. */
function addedToken(id: number, token: DeclaredToken): AddedToken {
  const { content, single_word = false, lstrip = false, rstrip = false, special = false } = token
  return { id, content, single_word, lstrip, rstrip, normalized: token.normalized ?? !special, special }
}

/**
 * Adds the tokens that only the files beside a tokenizer.json declare. As in transformers, a known text retains its id
 * and a new one gets the next.
 * @param rows the number of rows of the embedding. A token without one stays plain text.
 * @returns the same object if nothing changes
 * @throws MurmurError `CHECKPOINT_INVALID` if a new token would not get the id that is declared for it
 */
export function withDeclaredTokens(
  path: string,
  json: TokenizerJson,
  settings: TokenSettings,
  rows = Number.POSITIVE_INFINITY,
): TokenizerJson {
  const added = new Map(json.added_tokens?.map(token => [token.content, token]))
  const taken = new Set(json.added_tokens?.map(({ id }) => id))
  const numbered = settings.numbered.filter(({ id }) => settings.overrides || !taken.has(id!))
  const known = new Set([...added.keys(), ...numbered.map(({ content }) => content)])
  const special = specialTokensOf(settings).filter(({ content }) => !known.has(content))
  const named = new Set(Object.values(settings.named).map(token => token?.content))
  const texts = tokenTexts(json)
  const wanted = new Set([...numbered, ...special].map(({ content }) => content))
  const ids = new Map(texts.flatMap((text, id) => (wanted.has(text) ? [[text, id] as const] : [])))
  let [next, isChanged] = [texts.length, false]
  for (const token of [...numbered, ...special.map(token => ({ ...token, special: true }))]) {
    const { content, id: declared, file } = token
    if (content === '') continue
    const id = ids.get(content) ?? next++
    if (!ids.has(content) && declared !== undefined && declared !== id && Math.min(id, declared) < rows) {
      const owner = texts[declared] === undefined ? '' : `, which tokenizer.json gives to ${quoted(texts[declared])}`
      const problem = `${file} gives ${quoted(content)} the id ${declared}${owner}, but transformers would number it ${id}`
      throw invalidModel(path, `${problem}: write the token with its id into added_tokens of tokenizer.json`)
    }
    ids.set(content, id)
    const [before, after] = [added.get(content), addedToken(id, token)]
    if (before ? isDeepStrictEqual(addedToken(id, before), after) : id >= rows) continue
    added.set(content, { ...after, special: after.special || named.has(content) })
    isChanged = true
  }
  return isChanged ? { ...json, added_tokens: [...added.values()].sort((a, b) => a.id - b.id) } : json
}

const quoted = (text: string): string => JSON.stringify(text.slice(0, 60))

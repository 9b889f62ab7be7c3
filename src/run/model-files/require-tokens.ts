import { isDeepStrictEqual } from 'node:util'
import { parseTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import { tokenSet } from '../../compute/data/tokenizers/tokenizer.ts'
import { MurmurError } from '../../core/errors.ts'
import { ggufTokenizerJson } from '../../pretrained/gguf/gguf-tokenizer.ts'
import { openNamedTokenizer } from '../model/run-tokenizer.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { ModelCache } from './model-cache.ts'

/**
 * Ensures that a run's base and teacher have the run's tokens: with others, the same ids would mean other words.
 * @param directory what a relative path of the tokenizer is relative to
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function requireTokens(
  specification: RunSpecification,
  directory: string,
  cache: ModelCache,
): Promise<void> {
  const { data } = specification
  if (data.kind !== 'text') return
  const { tokenizer } = data
  for (const { key, file } of frozenModels(specification)) {
    if (tokenizer.kind === 'file' && tokenizer.file === file.file) continue // it was taken from this model
    const own = await openNamedTokenizer(tokenizer, directory, specification)
    const path = (await cache.find(file)) ?? file.file
    const other = await parseTokenizer(await ggufTokenizerJson(path), path)
    if (own.id === other.id || isDeepStrictEqual(tokenSet(own), tokenSet(other))) continue
    throw new MurmurError({
      code: 'TOKENIZER_INVALID',
      message: `Expected \`data.tokenizer\` to have the ${other.vocabulary} tokens of the \`${key}\` ${file.file}, got ${own.vocabulary} others: leave it out to use the model's own`,
      details: { model: file.file, expected: other.vocabulary, found: own.vocabulary },
    })
  }
}

import { join } from 'node:path'
import { parseImportedTokenizer, parseTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import { readTokenizer } from '../../compute/data/tokenizers/read-tokenizer.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { readTemplate, templatesIn } from '../../pretrained/huggingface/folder-template.ts'
import { encoded, withinEmbedding, withRoles } from '../../pretrained/huggingface/folder-tokens.ts'
import { type FolderReader, modelFolderOf } from '../../pretrained/huggingface/model-folder.ts'
import { fieldsIn, rolesIn } from '../../pretrained/huggingface/token-settings.ts'
import type { RunSpecification } from '../specification/schema.ts'

// Releases up to 0.7.0 read fewer files of a transformers folder. Their runs pin the hashes of the base and the tokenizer
// that this gave, so both must stay reproducible, byte for byte.

/** Reads a folder as those releases did. */
export const FIRST_READER: FolderReader = {
  cacheKey: files => files,
  outline: found => ({ ...found, declared: undefined }),
  async tokens(path, config) {
    const file = join(path, 'tokenizer.json')
    const parsed = await parseImportedTokenizer(await readTokenizer(file), file)
    const tokenizer = await parseTokenizer(encoded(withinEmbedding(parsed.json(), config.vocab_size)), file)
    const named = {
      ...rolesIn(await fieldsIn(path, 'special_tokens_map.json')),
      ...rolesIn(await fieldsIn(path, 'tokenizer_config.json')),
    }
    const template =
      (await readTemplate(path, 'chat_template.jinja')) ?? (await templatesIn(path, 'tokenizer_config.json'))?.default
    return await withRoles(path, config, { tokenizer, named, template }, () => true)
  },
}

/** Returns a folder's bare tokenizer.json, which those releases took, if it has the hash that a run pins. */
export async function pinnedTokenizer(folder: string, sha256: string): Promise<Uint8Array | undefined> {
  const content = await readTokenizer(join(folder, 'tokenizer.json'))
  return sha256Of(content) === sha256 ? content : undefined
}

/**
 * Lets a run go on with such a tokenizer.
 * @param before the run that its directory holds
 * @param path the path of the tokenizer that the run names
 */
export async function withPinnedTokenizer(
  run: RunSpecification,
  before: RunSpecification | undefined,
  path: string,
): Promise<RunSpecification> {
  const { data } = run
  const kept = before?.data.kind === 'text' ? before.data.tokenizer : undefined
  if (kept?.kind !== 'file' || data.kind !== 'text' || data.tokenizer.kind !== 'file' || data.tokenizer.sha256)
    return run
  const folder = await modelFolderOf(path)
  if (folder === undefined || !(await pinnedTokenizer(folder, kept.sha256))) return run
  return { ...run, data: { ...data, tokenizer: { ...data.tokenizer, sha256: kept.sha256 } } }
}

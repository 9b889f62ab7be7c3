import {
  identifyTokenizerFile,
  openTokenizer,
  readTokenizerFile,
  requireTokenizerHash,
  type TokenizerConfig,
  type TokenizerFile,
} from '../../compute/data/tokenizers/open-tokenizer.ts'
import { parseTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { isErrorCode } from '../../core/errors.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { ggufTokenizerJson } from '../../pretrained/gguf/gguf-tokenizer.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { folderTokenizer } from '../../pretrained/huggingface/folder-tokens.ts'
import { modelFolderOf } from '../../pretrained/huggingface/model-folder.ts'
import { readJson } from '../../pretrained/huggingface/read-json.ts'
import { locateModel } from '../../pretrained/locate-model.ts'
import type { RunPaths } from '../checkpoint/run-directory.ts'
import { pinnedTokenizer } from '../migrations/model-folder.ts'
import { ModelCache } from '../model-files/model-cache.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import type { RunSpecification } from '../specification/schema.ts'

/**
 * Returns the specification with the hash of its tokenizer's file, which enters the run's id. The file may be a model,
 * whose tokens become a tokenizer.json.
 * @param directory what a relative path is relative to
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function identifyTokenizer(specification: RunSpecification, directory: string): Promise<RunSpecification> {
  const { data } = specification
  if (data.kind !== 'text' || data.tokenizer.kind !== 'file' || data.tokenizer.sha256 !== '') return specification
  const { file } = data.tokenizer
  const ofModel = await tokensOfModel(data.tokenizer, directory, specification)
  const sha256 = ofModel ? sha256Of(ofModel) : await identifyTokenizerFile(file, directory)
  return { ...specification, data: { ...data, tokenizer: { ...data.tokenizer, sha256 } } }
}

/**
 * Opens a tokenizer that this machine's user names: its file may be a model.
 * @param directory what a relative path is relative to
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function openNamedTokenizer(
  config: TokenizerConfig,
  directory: string,
  models: RunModels = {},
): Promise<Tokenizer> {
  if (config.kind !== 'file') return await openTokenizer(config, directory)
  const ofModel = await tokensOfModel(config, directory, models)
  return ofModel ? await parseTokenizer(ofModel, config.file) : await openTokenizer(config, directory)
}

/** Where the tokenizer's file comes from when the run directory holds no copy of it. */
export type TokenizerSource =
  /** The path in the specification, relative to this folder: only where this machine's user wrote the specification. */
  | { directory: string }
  /** Another peer. */
  | { fetch(): Promise<Uint8Array> }

/** The run's tokenizer.json in its directory. */
export interface StoredTokenizer {
  config: TokenizerFile
  content: Uint8Array
}

/**
 * Ensures that the run directory holds the tokenizer's file: the copy that is there or the one from `source`. A file with
 * another hash than the run's, or that is no tokenizer, is neither copied nor returned.
 * @returns undefined for a run whose tokenizer needs no file
 * @throws MurmurError `TOKENIZER_INVALID`, `STORAGE_FAILED`; whatever `fetch` throws
 */
export async function storeTokenizer(
  paths: RunPaths,
  { data, base, teacher }: RunSpecification,
  source: TokenizerSource,
): Promise<StoredTokenizer | undefined> {
  if (data.kind !== 'text' || data.tokenizer.kind !== 'file') return undefined
  const config = { ...data.tokenizer, file: paths.tokenizer }
  const kept = await readTokenizerFile(config, '/').catch(ignoreInvalid)
  const content = kept ?? (await findTokenizer(data.tokenizer, source, { base, teacher }))
  await parseTokenizer(content, kept ? paths.tokenizer : data.tokenizer.file)
  if (!kept) await write(paths.tokenizer, content)
  return { config, content }
}

export async function findTokenizer(
  named: TokenizerFile,
  source: TokenizerSource,
  models: RunModels,
): Promise<Uint8Array> {
  if ('fetch' in source) return requireTokenizerHash(named, await source.fetch(), 'a peer sent it')
  const ofModel = await tokensOfModel(named, source.directory, models)
  return ofModel
    ? requireTokenizerHash(named, ofModel, 'the model has one')
    : await readTokenizerFile(named, source.directory)
}

type RunModels = Pick<RunSpecification, 'base' | 'teacher'>

/**
 * Returns the tokenizer of a model as a tokenizer.json; undefined for another file. A Hub model must have been
 * downloaded.
 */
async function tokensOfModel(
  { file, sha256 }: TokenizerFile,
  directory: string,
  models: RunModels,
): Promise<Uint8Array | undefined> {
  const model = frozenModels(models).find(model => model.file.file === file)?.file
  const offline = { env: { ...process.env, HF_HUB_OFFLINE: '1' }, signal: new AbortController().signal }
  const path = (model && (await new ModelCache().find(model))) ?? (await locateModel(file, offline, directory)).path
  if (await isGguf(path)) return await ggufTokenizerJson(path)
  const folder = await modelFolderOf(path)
  if (folder === undefined) return undefined
  return (
    (await pinnedTokenizer(folder, sha256)) ??
    (await folderTokenizer(folder, await readJson(folder, 'config.json'))).content
  )
}

/** Returns a run's tokenizer as `storedTokenizer` does; undefined unless the run trains on text. */
export async function runTokenizer(paths: RunPaths, { data }: RunSpecification): Promise<TokenizerConfig | undefined> {
  return data.kind === 'text' ? await storedTokenizer(paths, data.tokenizer) : undefined
}

/** Returns the same tokenizer with the path of the run directory's copy, if there is a valid one. */
export async function storedTokenizer(paths: RunPaths, config: TokenizerConfig): Promise<TokenizerConfig> {
  if (config.kind !== 'file') return config
  const kept = { ...config, file: paths.tokenizer }
  return (await readTokenizerFile(kept, '/').catch(ignoreInvalid)) ? kept : config
}

async function write(path: string, content: Uint8Array): Promise<void> {
  await saveFile(path, content, { what: 'write the tokenizer' })
}

function ignoreInvalid(error: unknown): undefined {
  if (!isErrorCode(error, 'TOKENIZER_INVALID')) throw error
}

import * as z from 'zod'
import { sha256Of } from '../../../core/bytes/sha256.ts'
import { MurmurError } from '../../../core/errors.ts'
import { fileHash, keyDocumentation, PATH_FORM, path } from '../../../core/settings/setting.ts'
import { byteTokenizer } from './byte-tokenizer.ts'
import { invalidTokenizer, parseImportedTokenizer, parseTokenizer } from './parse-tokenizer.ts'
import { readTokenizer, tokenizerPath } from './read-tokenizer.ts'
import type { Tokenizer } from './tokenizer.ts'

const bytes = z.strictObject({
  kind: z.literal('bytes').default('bytes').register(keyDocumentation, {
    description: 'Bytes of UTF-8, 256 tokens; `tokenizer: bytes` in short.',
  }),
})

const gpt2 = z.strictObject({
  kind: z.literal('gpt2').register(keyDocumentation, {
    description: 'The byte-pair encoding of GPT-2, 50257 tokens; `tokenizer: gpt2` in short.',
    source: 'Radford et al. 2019, GPT-2',
  }),
})

const tokenizerFile = z.strictObject({
  kind: z.literal('file').register(keyDocumentation, {
    description: 'A Hugging Face tokenizer; `tokenizer: {file: tokenizer.json}` in short.',
    source: 'github.com/huggingface/tokenizers',
  }),
  file: path().register(keyDocumentation, {
    description: 'A tokenizer.json (<= 64 MiB), relative to the folder murmur is started in. Joiners get a copy.',
    form: PATH_FORM,
  }),
  sha256: fileHash("SHA-256 of the file. Empty: filled in at the start, and part of the run's id."),
})

/** Declares the setting that chooses the tokenizer of text data. */
export const tokenizer = () =>
  z
    .discriminatedUnion('kind', [bytes, gpt2, tokenizerFile])
    .prefault({})
    .register(keyDocumentation, { description: 'The tokenizer, which also determines the vocabulary.' })

export type TokenizerFile = z.output<typeof tokenizerFile>
export type TokenizerConfig = z.output<ReturnType<typeof tokenizer>>

/** Where a machine has its tokenizer. */
export interface TokenizerPlace {
  /** Base of relative paths. */
  directory: string
  /** The tokenizer, with the path of its file on this machine. @default as in the settings */
  tokenizer?: TokenizerConfig
  /** The content of the run's tokenizer.json, if it has one, for a browser. */
  tokenizerContent?: Uint8Array | undefined
}

/**
 * Opens the tokenizer that a setting names.
 * @param directory the base of a relative path
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function openTokenizer(config: TokenizerConfig, directory: string): Promise<Tokenizer> {
  switch (config.kind) {
    case 'bytes':
      return byteTokenizer
    case 'gpt2': {
      const { gpt2Tokenizer } = await import('./gpt2-tokenizer.ts')
      return await gpt2Tokenizer()
    }
    case 'file':
      return await parseTokenizer(await readTokenizerFile(config, directory), tokenizerPath(config.file, directory))
  }
}

/**
 * The tokenizer of a run's text, on this machine.
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function textTokenizer(
  config: TokenizerConfig,
  { directory, tokenizer = config, tokenizerContent: content }: TokenizerPlace,
): Promise<Tokenizer> {
  return content ? await parseTokenizer(content, 'of the run') : await openTokenizer(tokenizer, directory)
}

/**
 * The tokenizer as a Hugging Face tokenizer.json.
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function tokenizerJson(config: TokenizerConfig, directory: string): Promise<Uint8Array> {
  if (config.kind === 'file') return await readTokenizerFile(config, directory)
  return new TextEncoder().encode(JSON.stringify((await openTokenizer(config, directory)).json()))
}

/**
 * The SHA-256 of a tokenizer.json, in hexadecimal digits: identifies the tokenizer in a run's specification.
 * @throws MurmurError `TOKENIZER_INVALID` when the file is missing or is not a tokenizer
 */
export async function identifyTokenizerFile(file: string, directory: string): Promise<string> {
  const path = tokenizerPath(file, directory)
  const content = await readTokenizer(path)
  await parseImportedTokenizer(content, path) // checked before the run starts
  return sha256Of(content)
}

/**
 * The content of a tokenizer's file, not validated.
 * @throws MurmurError `TOKENIZER_INVALID` when the file is missing or its hash is not `sha256`
 */
export async function readTokenizerFile({ file, sha256 }: TokenizerFile, directory: string): Promise<Uint8Array> {
  const path = tokenizerPath(file, directory)
  const content = await readTokenizer(path)
  const found = sha256Of(content)
  if (sha256 !== found) {
    throw new MurmurError({
      code: 'TOKENIZER_INVALID',
      message: `The tokenizer ${path} differs from the run's: expected SHA-256 ${sha256}, found ${found}`,
      details: { path, expected: sha256, found },
    })
  }
  return content
}

/**
 * Returns a tokenizer's content if it has the run's hash.
 * @param origin how this machine got the content, for the error
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export function requireTokenizerHash({ file, sha256 }: TokenizerFile, content: Uint8Array, origin: string): Uint8Array {
  const found = sha256Of(content)
  if (found === sha256) return content
  throw invalidTokenizer(file, `${origin} with SHA-256 ${found}, expected ${sha256}`)
}

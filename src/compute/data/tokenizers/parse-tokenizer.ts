import { sha256Of } from '../../../core/bytes/sha256.ts'
import { MurmurError } from '../../../core/errors.ts'
import { decodeWhole } from '../files/decode-text.ts'
import type { Tokenizer } from './tokenizer.ts'

/** The latest tokenizer, while it is in memory. Parsing takes a third of a second, and commands ask several times. */
let latest: WeakRef<Tokenizer> | undefined

/**
 * Creates the tokenizer of a tokenizer.json.
 * @param path source of the content, for messages
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function parseTokenizer(content: Uint8Array, path: string): Promise<Tokenizer> {
  const { huggingFaceTokenizer } = await import('./huggingface-tokenizer.ts')
  const id = `sha256:${sha256Of(content)}`
  const known = latest?.deref()
  if (known?.id === id) return known
  try {
    const tokenizer = await huggingFaceTokenizer(JSON.parse(decodeWhole(content)), id)
    latest = new WeakRef(tokenizer)
    return tokenizer
  } catch (cause) {
    throw invalidTokenizer(path, `expected a Hugging Face tokenizer.json: ${(cause as Error).message}`, cause)
  }
}

/** The error for a tokenizer's file that cannot be used. */
export function invalidTokenizer(path: string, problem: string, cause?: unknown): MurmurError {
  return new MurmurError({
    code: 'TOKENIZER_INVALID',
    message: `The tokenizer ${path} cannot be used: ${problem}`,
    details: { path },
    cause,
  })
}

/**
 * Parses a tokenizer that is being imported, and refuses settings that the package ignores, which would give other
 * tokens than Python. A stored run is not held to this: its model has learnt the package's tokens.
 */
export async function parseImportedTokenizer(content: Uint8Array, path: string): Promise<Tokenizer> {
  const tokenizer = await parseTokenizer(content, path)
  const { model } = tokenizer.json()
  const key = model?.merges && (['dropout', 'continuing_subword_prefix'] as const).find(name => model[name])
  if (!key) return tokenizer
  throw invalidTokenizer(path, `expected BPE without ${key}, found ${JSON.stringify(model[key]).slice(0, 40)}`)
}

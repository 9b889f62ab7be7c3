import { open } from 'node:fs/promises'
import { failedTo } from '../../core/files/storage.ts'
import { readGgufHeader } from './gguf-header.ts'
import { ggufTokens } from './gguf-tokens.ts'

/**
 * Returns the tokenizer of a GGUF file, as the content of a Hugging Face tokenizer.json. No parameters are read.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function ggufTokenizerJson(path: string): Promise<Uint8Array> {
  await using file = await open(path, 'r').catch(failedTo('read the model', path))
  const { metadata } = await readGgufHeader(file, path)
  const { tokenizer } = await ggufTokens(metadata, path)
  return Buffer.from(JSON.stringify(tokenizer.json()))
}

import { withGgufFile } from './gguf-file.ts'
import { readGgufHeader } from './gguf-header.ts'
import { ggufTokens } from './gguf-tokens.ts'

/**
 * Returns the tokenizer of a GGUF file, as the content of a Hugging Face tokenizer.json. No parameters are read.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function ggufTokenizerJson(path: string): Promise<Uint8Array> {
  const { metadata } = await withGgufFile(path, file => readGgufHeader(file, path))
  const { tokenizer } = await ggufTokens(metadata, path)
  return Buffer.from(JSON.stringify(tokenizer.json()))
}

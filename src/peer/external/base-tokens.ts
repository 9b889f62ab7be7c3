import { tokenTexts } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { withGgufFile } from '../../pretrained/gguf/gguf-file.ts'
import { readGgufHeader } from '../../pretrained/gguf/gguf-header.ts'
import { PREFIX } from '../../pretrained/gguf/gguf-tokens.ts'

/** The most bytes of JSON that the tokens may take. The list of tensors that holds them may be twice as large. */
const LARGEST_VOCABULARY = 8 * 1024 * 1024

/**
 * Returns the tokens, by id, of a GGUF base that was imported from a model folder. Undefined if they are too large, and
 * for other GGUF files, because llama.cpp spells some tokens differently from transformers.
 */
export async function baseTokens(path: string): Promise<string[] | undefined> {
  const json = (await withGgufFile(path, file => readGgufHeader(file, path))).metadata.get(`${PREFIX}murmur.json`)
  if (typeof json !== 'string') return undefined
  const tokens = Array.from(tokenTexts(JSON.parse(json)), text => text ?? '')
  return Buffer.byteLength(JSON.stringify(tokens)) > LARGEST_VOCABULARY ? undefined : tokens
}

// In browsers, this file replaces compute/data/tokenizers/read-tokenizer.ts: see `browser` in package.json.

import { invalidTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'

export const tokenizerPath = (file: string): string => file

export async function readTokenizer(path: string): Promise<Uint8Array> {
  throw invalidTokenizer(path, 'a browser opens no paths, so its caller has to hand over the content')
}

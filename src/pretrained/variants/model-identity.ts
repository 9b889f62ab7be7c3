import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { startSha256 } from '../../core/bytes/sha256.ts'
import type { LanguageModel } from '../language-model.ts'

/**
 * Returns the SHA-256 of a model's settings, tokenizer and parameters. `murmur shrink` records it with the smaller
 * variants that it makes of the model, so that variants of different models are not mixed up.
 */
export function modelIdentity({ settings, tokenizer, memory }: LanguageModel): string {
  const { parameters } = memory
  return startSha256()
    .update(JSON.stringify([settings, tokenizer.id]))
    .update(rawBytes(parameters))
    .hex()
}

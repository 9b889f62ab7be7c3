import { rawBytes } from '../../core/raw-bytes.ts'
import { startSha256 } from '../../core/sha256.ts'
import type { LanguageModel } from '../language-model.ts'

/** The SHA-256 of all that determines what a model writes: settings, tokenizer and parameters. */
export function modelIdentity({ settings, tokenizer, memory }: LanguageModel): string {
  const { parameters } = memory
  return startSha256()
    .update(JSON.stringify([settings, tokenizer.id]))
    .update(rawBytes(parameters))
    .hex()
}

import { random } from '../../core/math/random.ts'
import type { BatchSource } from './batches.ts'
import type { OpenData, OpenDataInit } from './open-data.ts'
import type { TextConfig } from './text-data.ts'
import { textTokenizer } from './tokenizers/open-tokenizer.ts'

/** The source for a peer with nothing to train on. Each batch is empty. */
const noBatches: BatchSource = {
  next: () => ({}),
  save: () => random('').save(),
  restore: () => {},
  close: () => {},
}

/**
 * The view of a peer that computes on the text of others, of which it knows the vocabulary alone.
 * @throws MurmurError `TOKENIZER_INVALID`
 */
export async function vocabularyAlone(
  config: TextConfig,
  init: Pick<OpenDataInit, 'directory' | 'tokenizer' | 'tokenizerContent'>,
): Promise<OpenData> {
  const { vocabulary, id } = await textTokenizer(config.tokenizer, init)
  return {
    train: noBatches,
    reordered: () => noBatches,
    validation: [],
    share: 0,
    describe: () => ({
      kind: 'text',
      vocabulary,
      documents: 0,
      bytes: 0,
      tokens: 0,
      bytesPerToken: 1,
      trainTokens: 0,
      validationTokens: 0,
      fingerprint: id,
      summary: 'the text of other peers',
    }),
  }
}

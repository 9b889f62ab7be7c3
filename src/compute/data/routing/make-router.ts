import { requireCombinable } from '../../../core/combinations/conflicts.ts'
import { random } from '../../../core/math/random.ts'
import { splitDocuments } from '../documents/document-data.ts'
import { evenTextBatches } from '../documents/text-batches.ts'
import type { OpenDataInit } from '../open-data.ts'
import { openText, type TextConfig } from '../text-data.ts'
import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import { clusterText, learnCluster } from './cluster-text.ts'

/** Sequences from which a router is made: at 64 experts still 64 for each. */
const SAMPLE = 4096

/**
 * Makes the router for the experts of a run from an even sample of its training text, without the validation set.
 * @returns the router's content: the same for the same text, settings and seed
 * @throws MurmurError as `openText`
 */
export async function makeRouter(config: TextConfig, init: OpenDataInit, experts: number): Promise<Uint8Array> {
  return await withSample(config, init, (sequences, tokenizer) =>
    clusterText(sequences, experts, tokenizer, random(init.seed).fork('router')),
  )
}

/**
 * A run's router that knows the text of this machine as the cluster of an expert.
 * @throws MurmurError as `openText`
 */
export async function makeOwnRouter(
  config: TextConfig,
  init: OpenDataInit,
  { router, expert }: { router: Uint8Array; expert: number },
): Promise<Uint8Array> {
  return await withSample(config, init, (sequences, tokenizer) => learnCluster(router, expert, sequences, tokenizer))
}

async function withSample(
  config: TextConfig,
  init: OpenDataInit,
  make: (sequences: readonly Int32Array[], tokenizer: Tokenizer) => Uint8Array,
): Promise<Uint8Array> {
  const { found, input } = await openText(config, init)
  requireCombinable({ experts: true, examples: found.content === 'examples' })
  const { tokenizer } = input
  const { tokens, split, portionOf } = await splitDocuments(found, input, config, init)
  try {
    const part = portionOf(split.partitions.flat())
    const batches = evenTextBatches(part, { batchSize: 1, context: init.context }, SAMPLE)
    return make(
      batches.map(({ inputs }) => inputs as Int32Array),
      tokenizer,
    )
  } finally {
    tokens.close()
  }
}

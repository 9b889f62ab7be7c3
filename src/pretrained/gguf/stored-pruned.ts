import * as z from 'zod'
import { blocksOf, type TransformerConfig } from '../../compute/models/registry.ts'
import { invalidModel } from '../invalid-model.ts'
import { readFields } from '../read-fields.ts'
import type { StoredValues } from './header-bytes.ts'
import type { ReadStoredModel } from './stored-model.ts'

/** The sizes of a pruned model in a GGUF header. Each list has a number for each block. */
const schema = z.object({
  embedding_length: z.int(),
  feed_forward_length: z.array(z.int()).min(1),
  'attention.head_count': z.array(z.int()).min(1),
  'attention.head_count_kv': z.array(z.int()).min(1),
  'attention.key_length': z.int(),
})

/** Returns the GGUF metadata for the sizes of a pruned model's blocks. */
export function prunedSizes(model: TransformerConfig): StoredValues {
  const blocks = blocksOf(model)
  const size = { type: 'uint32', value: model.width / model.heads } as const
  return {
    feed_forward_length: { type: 'uint32', value: blocks.map(({ inner }) => inner) },
    'attention.head_count': { type: 'uint32', value: blocks.map(({ heads }) => heads) },
    'attention.head_count_kv': { type: 'uint32', value: blocks.map(({ keyValueHeads }) => keyValueHeads) },
    'attention.key_length': size,
    'attention.value_length': size,
  }
}

/**
 * Adapts an architecture's reader to models from which heads and feed-forward units were pruned. The unpruned model is
 * taken to have as many units as the largest block.
 */
export const storedPruned =
  (whole: ReadStoredModel): ReadStoredModel =>
  (sizes, has, vectors) => {
    const read = readFields(schema, sizes)
    const { feed_forward_length: inner, 'attention.head_count': heads, 'attention.head_count_kv': shared } = read
    const served = heads[0]! / shared[0]!
    if (heads.length !== shared.length || heads.some((own, i) => own !== served * shared[i]!)) {
      throw invalidModel(sizes.path, 'expected every key-value head to serve the same number of query heads')
    }
    const all = read.embedding_length / read['attention.key_length']
    const values = {
      ...sizes.values,
      feed_forward_length: Math.max(...inner),
      'attention.head_count': all,
      'attention.head_count_kv': all / served,
    }
    const stored = whole({ ...sizes, values }, has, vectors)
    return { ...stored, settings: { ...stored.settings, pruned: { heads, inner } } }
  }

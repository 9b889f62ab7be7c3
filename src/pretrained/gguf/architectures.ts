import * as z from 'zod'
import { llamaVariations } from '../../compute/models/llama-variations.ts'
import { blocksOf, type ModelConfig, type TransformerConfig, transformerOf } from '../../compute/models/registry.ts'
import { usage } from '../../core/errors.ts'
import type { Config } from '../architectures/architecture.ts'
import { architectures, requireArchitecture } from '../architectures/architectures.ts'
import { differingSettings } from '../architectures/compare-settings.ts'
import { invalidModel } from '../invalid-model.ts'
import { readFields } from '../read-fields.ts'
import type { GgufHeader } from './gguf-header.ts'
import { prefixed, type StoredValues, valuesOf } from './header-bytes.ts'
import type { ReadStoredModel, StoredModel, StoredSettings, Vectors } from './stored-model.ts'

/**
 * The GGUF architectures of pruned models. llama.cpp calls a Llama whose blocks differ `deci`, and has no such GPT-2.
 */
const PRUNED = { llama: 'deci', gpt: 'gpt2-pruned' }

/** The key of a JSON object with the settings that llama.cpp's keys do not give. `null` in it removes a setting. */
const OVERRIDES = 'murmur.settings'

/**
 * Translates a GGUF header's architecture and sizes into murmur's settings and tensor names.
 * @param has tells whether the file has a tensor
 * @param vectors the values of the file's `ROPE_TENSORS`
 * @throws MurmurError `CHECKPOINT_INVALID` naming an architecture or a setting that is not supported
 */
export function storedModel(
  metadata: GgufHeader['metadata'],
  has: (tensor: string) => boolean,
  path: string,
  vectors: Vectors,
): StoredModel {
  const name = String(metadata.get('general.architecture'))
  const found = architectures.find(({ gguf, kind }) => name === gguf.name || name === PRUNED[kind])?.gguf
  if (!found) {
    const known = [...new Set(architectures.map(({ gguf }) => gguf.name))].join(', ')
    throw invalidModel(path, `expected one of the architectures ${known}, found ${name}`)
  }
  const prefix = `${name}.`
  const own = metadata.entries().filter(([key]) => key.startsWith(prefix))
  const values = Object.fromEntries(own.map(([key, value]) => [key.slice(prefix.length), value]))
  const read = name === found.name ? found.read : storedPruned(found.read)
  const stored = read({ path, prefix, values }, has, vectors)
  const settings = Object.entries({ ...stored.settings, ...overridesIn(metadata, path) })
  return { ...stored, settings: Object.fromEntries(settings.filter(([, value]) => value !== null)) }
}

/** Whether a file may override a setting. Files come from peers too, so they must not change the kind of model. */
const isOverridable = (key: string): boolean => key === 'context' || Object.hasOwn(llamaVariations, key)

function overridesIn(metadata: GgufHeader['metadata'], path: string): Config {
  try {
    const overrides: Config = JSON.parse(String(metadata.get(OVERRIDES) ?? '{}'))
    const unknown = Object.keys(overrides).find(key => !isOverridable(key))
    if (unknown !== undefined) throw new Error(`${JSON.stringify(unknown.slice(0, 60))} is unknown`)
    return overrides
  } catch (cause) {
    throw invalidModel(path, `expected settings in ${OVERRIDES}: ${(cause as Error).message}`, cause)
  }
}

export interface StoredArchitecture extends StoredSettings {
  /** The tensors' names and row orders, as a reader of the file will see them. */
  stored: StoredModel
  /** Warnings of where llama.cpp will compute something else. */
  warnings: string[]
}

/**
 * Translates a model's settings into GGUF metadata.
 * @throws MurmurError `USAGE` for a model that GGUF has no architecture for
 */
export function storeArchitecture(model: ModelConfig): StoredArchitecture {
  const settings = transformerOf(model)
  if (!settings || (settings.kind === 'gpt' && settings.experts !== undefined)) {
    const found = settings ? 'a mixture of experts' : `one of kind ${model.kind}`
    throw usage(`Expected a model of kind gpt or llama for a GGUF file, got ${found}`)
  }
  const { gguf } = requireArchitecture(settings)
  const name = settings.pruned ? PRUNED[settings.kind] : gguf.name
  const { values: sizes, vectors = {} } = gguf.write(settings)
  const values: StoredValues = {
    'general.architecture': { type: 'string', value: name },
    ...prefixed(`${name}.`, { ...sizes, ...(settings.pruned && prunedSizes(settings)) }),
  }
  const stored = storedModel(valuesOf(values), () => false, name, vectors)
  const lost = differingSettings(stored.settings, settings).filter(isOverridable)
  if (lost.length === 0) return { values, vectors, stored, warnings: [] }
  const value = JSON.stringify(Object.fromEntries(lost.toSorted().map(key => [key, (settings as Config)[key] ?? null])))
  const warning = `llama.cpp will not apply this model's ${lost.join(', ')}, so its output may differ. murmur reads the file exactly`
  return { values: { ...values, [OVERRIDES]: { type: 'string', value } }, vectors, stored, warnings: [warning] }
}

/** The sizes of a pruned model in a GGUF header. Each list has a number for each block. */
const schema = z.object({
  embedding_length: z.int(),
  feed_forward_length: z.array(z.int()).min(1),
  'attention.head_count': z.array(z.int()).min(1),
  'attention.head_count_kv': z.array(z.int()).min(1),
  'attention.key_length': z.int(),
})

/** Returns the GGUF metadata for the sizes of a pruned model's blocks. */
function prunedSizes(model: TransformerConfig): StoredValues {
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
const storedPruned =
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

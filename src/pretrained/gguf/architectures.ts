import type { ModelConfig } from '../../compute/models/registry.ts'
import { MurmurError } from '../../core/errors.ts'
import { invalidModel } from '../invalid-model.ts'
import type { GgufHeader } from './gguf-header.ts'
import { prefixed, type StoredValues } from './header-bytes.ts'
import { gpt2Sizes, storedGpt2 } from './stored-gpt2.ts'
import { llamaSizes, storedLlama } from './stored-llama.ts'
import type { StoredModel } from './stored-model.ts'
import { prunedSizes, storedPruned } from './stored-pruned.ts'

/** llama.cpp calls a Llama `deci` whose blocks differ. It has no such GPT-2. */
const architectures = {
  gpt2: storedGpt2,
  llama: storedLlama,
  deci: storedPruned(storedLlama),
  'gpt2-pruned': storedPruned(storedGpt2),
}

/**
 * What a header says of a model. @param has whether the file has a tensor
 * @throws MurmurError `CHECKPOINT_INVALID` naming an architecture that is not supported
 */
export function storedModel(
  metadata: GgufHeader['metadata'],
  has: (tensor: string) => boolean,
  path: string,
): StoredModel {
  const architecture = String(metadata.get('general.architecture'))
  const prefix = `${architecture}.`
  const values = Object.fromEntries(
    metadata
      .entries()
      .filter(([key]) => key.startsWith(prefix))
      .map(([key, value]) => [key.slice(prefix.length), value]),
  )
  if (!Object.hasOwn(architectures, architecture)) {
    const known = Object.keys(architectures).join(' or ')
    throw invalidModel(path, `expected a model of architecture ${known}, found ${architecture}`)
  }
  return architectures[architecture as keyof typeof architectures]({ path, prefix, values }, has)
}

/** What a header says of a model with these settings. @throws MurmurError `USAGE` for one that GGUF has no architecture for */
export function architectureMetadata(settings: ModelConfig): StoredValues {
  if (settings.kind === 'llama') {
    const sizes = llamaSizes(settings)
    return settings.pruned ? metadataOf('deci', { ...sizes, ...prunedSizes(settings) }) : metadataOf('llama', sizes)
  }
  if (settings.kind === 'gpt' && settings.experts === undefined) {
    const sizes = gpt2Sizes(settings)
    return settings.pruned
      ? metadataOf('gpt2-pruned', { ...sizes, ...prunedSizes(settings) })
      : metadataOf('gpt2', sizes)
  }
  const found = settings.kind === 'gpt' ? 'a mixture of experts' : `one of kind ${settings.kind}`
  throw new MurmurError({
    code: 'USAGE',
    message: `Expected a model of kind gpt or llama for a GGUF file, got ${found}`,
  })
}

const metadataOf = (architecture: keyof typeof architectures, sizes: StoredValues): StoredValues => ({
  'general.architecture': { type: 'string', value: architecture },
  ...prefixed(`${architecture}.`, sizes),
})

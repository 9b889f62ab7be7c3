import type { Network } from '../../compute/decoder/network.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { describeForeignModel } from '../foreign-model.ts'
import { invalidModel } from '../invalid-model.ts'
import type { LanguageModel } from '../language-model.ts'
import type { DescribedModel } from '../load-model.ts'
import { streamModel } from '../streamed-model.ts'

/** A model whose blocks can be read and computed apart from each other, so that peers can lend them. */
export interface DivisibleModel {
  path: string
  described: DescribedModel
  network: Network
  opened: WritingLanguageModel
}

/** A language model without its weights: all that generating text needs besides a generator. */
export type WritingLanguageModel = Omit<LanguageModel, 'memory'> & {
  path: string
  step?: number
  memory: { layout: ParameterLayout }
}

/**
 * Describes a model whose blocks can be computed apart, without reading its parameters.
 * @returns undefined for what is no GGUF file or transformers folder, and for a model without a KV-cached decoder
 * @throws MurmurError see `describeForeignModel`
 */
export async function describeDivisible(path: string): Promise<DivisibleModel | undefined> {
  const described = await describeForeignModel(path)
  if (!described) return undefined
  const opened = await streamModel(described)
  const network = networkOf(opened.settings, opened.model.vocabulary)
  return network && { path: described.path, described, network, opened }
}

/**
 * Describes a model whose blocks several peers can compute.
 * @throws MurmurError `CHECKPOINT_INVALID` for any other model; see `describeForeignModel`
 */
export async function requireDivisible(path: string): Promise<DivisibleModel> {
  const model = await describeDivisible(path)
  if (model && model.network.blocks.length > 1) return model
  const expected =
    'a GGUF file, which `murmur quantize` can write from any model, or a transformers folder, with two layers or more'
  throw invalidModel(path, `expected ${expected}, to share its layers`)
}

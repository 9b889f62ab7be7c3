import { MurmurError } from '../../core/errors.ts'
import { obstacleToPruning } from '../models/llama-variations.ts'
import type { Cut, Model } from '../models/model.ts'
import { blocksOf, type TransformerConfig } from '../models/registry.ts'

/**
 * What pruning can remove from a transformer's block: key-value heads with the query heads that they serve, or
 * feed-forward units.
 */
export const branchKinds = ['heads', 'inner'] as const
export type BranchKind = (typeof branchKinds)[number]

/** A layer of a block whose output is a sum over its units. */
export interface Branch {
  kind: BranchKind
  block: number
  units: number
  /** The tensors with values of each unit. The last one projects them to the residual stream. */
  tensors: readonly UnitTensor[]
}

/**
 * A tensor with values for each unit. Along `axis` it has `groups` consecutive sets of all units, such as those for
 * queries, keys and values.
 */
export type UnitTensor = { name: string } & Pick<Cut, 'shape' | 'axis' | 'groups'>

/**
 * Returns the branches of all blocks: for each block its attention, then its feed-forward layer.
 * @throws MurmurError `USAGE` for a model that cannot be pruned
 */
export function branchesOf(settings: TransformerConfig, { parts = [] }: Model): Branch[] {
  const setting = obstacleToPruning(settings)
  if (setting) {
    const message = `Expected a GPT-2 or Llama to prune, got a model with \`${setting}\`: \`murmur quantize\` makes it smaller`
    throw new MurmurError({ code: 'USAGE', message, details: { setting } })
  }
  const sizes = blocksOf(settings)
  return parts
    .filter(({ layers }) => layers)
    .flatMap(({ layers = [] }, block) =>
      layers.map(({ branch }, i) => {
        const { keyValueHeads, inner } = sizes[block]!
        // Cutting a slice reveals, for each tensor, along which axis its units lie.
        const { parameters } = branch({ index: 0, count: 2 })
        const tensors = parameters.flatMap(({ name, cut }) => (cut ? [{ name, ...cut }] : []))
        return { kind: branchKinds[i]!, block, units: i === 0 ? keyValueHeads : inner, tensors }
      }),
    )
}

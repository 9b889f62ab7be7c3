import * as z from 'zod'
import { count, keyDocumentation } from '../../core/settings/setting.ts'
import { MOST_LAYERS } from './transformer-settings.ts'

/** What a block of a transformer has. */
export interface BlockSizes {
  heads: number
  /** Heads of keys and values. Each serves as many heads of the queries. */
  keyValueHeads: number
  /** Units of a head. */
  size: number
  /** Units of its feed-forward layer. */
  inner: number
}

/** What the blocks of a whole model have, and what is left of each in a pruned one. */
interface PrunedModel extends Omit<BlockSizes, 'size'> {
  layers: number
  width: number
  headSize?: number | undefined
  pruned?: { heads: readonly number[]; inner: readonly number[] } | undefined
}

const left = (most: number, unit: string, description: string) =>
  z.array(count(most)).min(1).max(MOST_LAYERS).register(keyDocumentation, { description, unit })

/** Absent from models that are whole, whose runs therefore keep their ids. */
export const prunedSetting = {
  pruned: z
    .strictObject({
      heads: left(1024, 'heads', 'Attention heads of each block; a `llama` loses whole groups.'),
      inner: left(262_144, 'units', 'Units of the feed-forward layer of each block.'),
    })
    .optional()
    .register(keyDocumentation, {
      description: 'The size of each block after pruning by `murmur shrink`. The head size does not change.',
      source: 'Muralidharan et al. 2024, arXiv:2407.14679',
    }),
}

export const headSizeOf = ({ width, heads, headSize }: Pick<PrunedModel, 'width' | 'heads' | 'headSize'>): number =>
  headSize ?? width / heads

/** The sizes of each block. Pruning removes heads of keys and values with all that they serve. */
export function blockSizes(model: PrunedModel): BlockSizes[] {
  const { layers, heads, keyValueHeads, inner, pruned } = model
  return Array.from({ length: layers }, (_, i) => {
    const own = pruned?.heads[i] ?? heads
    return {
      heads: own,
      keyValueHeads: (own * keyValueHeads) / heads,
      size: headSizeOf(model),
      inner: pruned?.inner[i] ?? inner,
    }
  })
}

export function rejectPruned(model: PrunedModel & { experts?: number | undefined }, context: z.RefinementCtx): void {
  const { layers, heads, keyValueHeads, inner, pruned, experts } = model
  if (!pruned) return
  const refuse = (path: (string | number)[], value: unknown, message: string) =>
    context.addIssue({ code: 'custom', path: ['pruned', ...path], message, params: { value } })
  if (experts !== undefined) refuse([], pruned, 'left out, as the model has `experts`')
  const served = heads / keyValueHeads
  for (const [key, most] of [
    ['heads', heads],
    ['inner', inner],
  ] as const) {
    const own = pruned[key]
    if (own.length !== layers) refuse([key], own, `a list of ${layers}, one for each of \`layers\``)
    const larger = own.findIndex(each => each > most)
    if (larger >= 0) refuse([key, larger], own[larger], `at most ${most}, as in the whole model`)
  }
  const uneven = pruned.heads.findIndex(own => own % served !== 0)
  if (uneven >= 0)
    refuse(['heads', uneven], pruned.heads[uneven], `a multiple of ${served}, \`heads\` / \`keyValueHeads\``)
}

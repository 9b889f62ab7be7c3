import * as z from 'zod'
import { count, keyDocumentation } from '../../core/settings/setting.ts'

export const MOST_LAYERS = 256

/** The sizes of one block of a transformer. */
export interface BlockSizes {
  heads: number
  /** The number of key-value heads. Each serves equally many query heads. */
  keyValueHeads: number
  /** The size of an attention head. */
  size: number
  /** The number of hidden units in the feed-forward layer. */
  inner: number
}

/** The sizes of an unpruned model's blocks, and in `pruned` what pruning has left of each. */
interface PrunedModel extends Omit<BlockSizes, 'size'> {
  layers: number
  width: number
  headSize?: number | undefined
  pruned?: { heads: readonly number[]; inner: readonly number[] } | undefined
}

const left = (most: number, unit: string, description: string) =>
  z.array(count(most)).min(1).max(MOST_LAYERS).register(keyDocumentation, { description, unit })

/** The setting `pruned`. It is absent from unpruned models, so that it does not change the ids of their runs. */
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

/** Returns the sizes of each block. Pruning removes a key-value head together with all query heads that it serves. */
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

/** The longest context, in tokens. Models that were made for longer sequences are opened with this one. */
export const LONGEST_CONTEXT = 65_536

/** Settings that all transformers over text have. */
export const transformerSettings = {
  layers: count(MOST_LAYERS)
    .default(4)
    .register(keyDocumentation, { description: 'Transformer blocks.', unit: 'blocks' }),
  width: count(65_536).default(128).register(keyDocumentation, {
    description: 'Size of the residual stream; must be divisible by `heads`.',
    unit: 'units',
  }),
  heads: count(1024)
    .default(4)
    .register(keyDocumentation, { description: 'Attention heads of a block.', unit: 'heads' }),
  context: count(LONGEST_CONTEXT).default(64).register(keyDocumentation, {
    description: 'Longest input sequence.',
    unit: 'tokens',
  }),
}

export function rejectHeads({ width, heads }: { width: number; heads: number }, context: z.RefinementCtx): void {
  if (width % heads === 0) return
  context.addIssue({
    code: 'custom',
    path: ['width'],
    message: `divisible by \`heads\`, ${heads}`,
    params: { value: width },
  })
}

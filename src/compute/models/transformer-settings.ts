import type * as z from 'zod'
import { count, keyDocumentation } from '../../core/settings/setting.ts'

/** The longest context, in tokens. Models that were made for longer sequences are opened with this one. */
export const LONGEST_CONTEXT = 65_536

export const MOST_LAYERS = 256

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

import * as tf from '@tensorflow/tfjs-core'
import type { Layer, ModelPart, SliceOf } from './model.ts'
import { WHOLE } from './slices.ts'

/**
 * Returns a part that applies residual layers one after the other: x + after(branch(before(x))), with either norm or
 * both.
 */
export function residualBlock(
  part: Pick<ModelPart, 'name' | 'input'>,
  layers: readonly { before: Layer | undefined; branch(slice: SliceOf): Layer; after: Layer | undefined }[],
): ModelPart {
  const paths = layers.map(({ before, branch, after }) =>
    [before, branch(WHOLE), after].filter(step => step !== undefined),
  )
  // Tensor parallelism sums the slices' outputs, which a norm after the branch would make wrong.
  const isSliceable = layers.every(({ before, after }) => before && !after)
  return {
    ...part,
    ...(isSliceable && {
      layers: layers.map(({ before, branch }) => ({
        norm: { ...part, ...before! },
        branch: slice => ({ ...part, ...branch(slice) }),
      })),
    }),
    parameters: paths.flat().flatMap(({ parameters }) => parameters),
    run(p, input, training, packing) {
      const through = (x: tf.Tensor, step: Layer): tf.Tensor => step.run(p, x, training, packing)
      return paths.reduce((x, path) => tf.add(x, path.reduce(through, x)), input)
    },
  }
}

import * as tf from '@tensorflow/tfjs-core'
import type { Layer, ModelPart, SliceOf } from './model.ts'
import { WHOLE } from './slices.ts'

/** A part that consists of such layers, one after the other: x + branch(norm(x)). */
export function residualBlock(
  part: Pick<ModelPart, 'name' | 'input'>,
  layers: readonly { norm: Layer; branch(slice: SliceOf): Layer }[],
): ModelPart {
  const whole = layers.map(({ norm, branch }) => ({ norm, branch: branch(WHOLE) }))
  return {
    ...part,
    layers: layers.map(({ norm, branch }) => ({
      norm: { ...part, ...norm },
      branch: slice => ({ ...part, ...branch(slice) }),
    })),
    parameters: whole.flatMap(({ norm, branch }) => [...norm.parameters, ...branch.parameters]),
    run: (p, input, training, packing) =>
      whole.reduce((x, { norm, branch }) => tf.add(x, branch.run(p, norm.run(p, x), training, packing)), input),
  }
}

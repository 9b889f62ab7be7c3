import * as tf from '@tensorflow/tfjs-core'
import { denseParameters } from './initialize.ts'
import { linear } from './layers.ts'
import { withAdapter } from './low-rank.ts'
import type { ModelPart, NamedTensors } from './model.ts'
import { cutParameter } from './slices.ts'

export interface InnerUnitsInit {
  width: number
  /** The number of units in the whole layer. */
  units: number
  /** The units [from, to) that this slice has. */
  own: readonly [from: number, to: number]
  /** The number of values that the first projection has for each unit, side by side: 3 for queries, keys and values. */
  groups: 1 | 3
  /** The standard deviations of the initial weights of the two projections. */
  deviations: readonly [into: number, out: number]
}

interface InnerUnits extends Pick<ModelPart, 'parameters'> {
  /** @param between the function between the projections, [n, groups * own units] -> [n, own units] */
  run(parameters: NamedTensors, x: tf.Tensor, between: (units: tf.Tensor) => tf.Tensor): tf.Tensor
}

/**
 * Returns two projections, [n, width] -> units -> [n, width], around a function that can be computed for some of the
 * units alone, such as attention or GELU. Under tensor parallelism the outputs of all slices add up to the whole
 * layer's, and only the first slice has the output bias.
 * @param names the prefixes of the two projections' tensors
 */
export function innerUnits([into, out]: readonly [string, string], init: InnerUnitsInit): InnerUnits {
  const { width, units, own, groups, deviations } = init
  const [wide, wideBias] = denseParameters(into, [width, groups * units], deviations[0], groups)
  const [back, backBias] = denseParameters(out, [units, width], deviations[1])
  const hasBias = own[0] === 0
  return {
    parameters: [
      cutParameter(wide!, 1, own, groups),
      cutParameter(wideBias!, 0, own, groups),
      cutParameter(back!, 0, own),
      ...(hasBias ? [backBias!] : []),
    ],
    run: (p, x, between) => {
      const inner = between(withAdapter(p, into, x, linear(x, p[`${into}.weight`]!, p[`${into}.bias`]!)))
      const outer = withAdapter(p, out, inner, tf.matMul(inner, p[`${out}.weight`]!))
      return hasBias ? tf.add(outer, p[`${out}.bias`]!) : outer
    },
  }
}

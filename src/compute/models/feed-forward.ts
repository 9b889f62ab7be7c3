import type * as tf from '@tensorflow/tfjs-core'
import { expertName } from '../../core/expert-layout.ts'
import { COPY_SHARE, type ExpertSettings } from './expert-settings.ts'
import { expertShares } from './expert-shares.ts'
import { normal } from './initialize.ts'
import { innerUnits } from './inner-units.ts'
import { gelu, overRows } from './layers.ts'
import { mixture } from './mixture.ts'
import type { Layer, NamedTensors, SliceOf } from './model.ts'
import { unitsOf } from './slices.ts'

interface FeedForwardInit extends ExpertSettings {
  width: number
  /** Units between its projections. */
  inner: number
  /** Of the initial weights of its two projections. */
  deviations: readonly [into: number, out: number]
}

/**
 * The feed-forward layer of a transformer block, [batch, time, width] -> the same shape. With `route: token` it is a mixture, and the expert
 * of each layer belongs to one part over all layers.
 * @param name of its tensors, such as `h.3.mlp`
 * @param slice some of the hidden units; a mixture has no slices
 */
export function feedForwardLayer(init: FeedForwardInit, name: string, slice: SliceOf): Layer {
  const { width, inner, deviations, experts: count = 0, route, topK = 1, capacity = 1, copyShare = COPY_SHARE } = init
  const dense = (path: string) => {
    const { parameters, run } = innerUnits([`${path}.c_fc`, `${path}.c_proj`], {
      width,
      units: inner,
      own: unitsOf(inner, slice),
      groups: 1,
      deviations,
    })
    return { parameters, run: (p: NamedTensors) => (rows: tf.Tensor) => run(p, rows, gelu) }
  }
  if (route !== 'token') {
    const layer = dense(name)
    return {
      parameters: layer.parameters.map(parameter => ({ ...parameter, expert: true })),
      run: (p, x) => overRows(x, layer.run(p)),
    }
  }
  const router = `${name}.router.weight`
  const experts = Array.from({ length: count }, (_, index) => ({
    part: expertName(index),
    layer: dense(`${expertName(index)}.${name}`),
  }))
  return {
    parameters: [
      { name: router, shape: [width, count], initialize: normal(deviations[0]) },
      ...experts.flatMap(({ part, layer }) => layer.parameters.map(parameter => ({ ...parameter, part }))),
    ],
    run: (p, x, training) => {
      const layers = experts.map(({ layer }) => layer.run(p))
      const own = experts.map(({ part }) => training?.trains?.includes(part) ?? true)
      const layer = { router: p[router]!, experts: layers, topK, capacity, shares: expertShares(own, topK, copyShare) }
      return overRows(x, rows => mixture(rows, layer, training?.penalties))
    },
  }
}

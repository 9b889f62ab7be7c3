import * as tf from '@tensorflow/tfjs-core'
import { expertName } from '../../core/model/shard-layout.ts'
import { defaultCopyShare, type ExpertSettings } from './expert-settings.ts'
import { expertShares } from './expert-shares.ts'
import { normal } from './initialize.ts'
import { innerUnits } from './inner-units.ts'
import { gelu, overRows } from './layers.ts'
import { mixture } from './mixture.ts'
import type { Layer, SliceOf } from './model.ts'
import { unitsOf } from './slices.ts'

interface FeedForwardInit extends ExpertSettings {
  width: number
  /** The number of hidden units between the two projections. */
  inner: number
  /** The standard deviations of the initial weights of the two projections. */
  deviations: readonly [into: number, out: number]
}

/**
 * Returns the feed-forward layer of a GPT block, [batch, time, width] -> the same shape. With `route: token` it is a
 * mixture of experts, and an expert's tensors in all layers form one shard.
 * @param name the prefix of its tensors' names, such as `h.3.mlp`
 * @param slice which hidden units to compute under tensor parallelism. A mixture has no slices.
 */
export function feedForwardLayer(init: FeedForwardInit, name: string, slice: SliceOf): Layer {
  const { width, inner, deviations, route, shared } = init
  const dense = (path: string, units: number): Layer => {
    const { parameters, run } = innerUnits([`${path}.c_fc`, `${path}.c_proj`], {
      width,
      units,
      own: unitsOf(units, slice),
      groups: 1,
      deviations,
    })
    return { parameters, run: (p, rows) => run(p, rows, gelu) }
  }
  if (route !== 'token') {
    const layer = dense(name, inner)
    return {
      parameters: layer.parameters.map(parameter => ({ ...parameter, expert: true })),
      run: (p, x) => overRows(x, rows => layer.run(p, rows)),
    }
  }
  // Without feedback, an expert learns from the tokens of the peers that train it, shared units from those of all peers.
  const units = shared ? Math.max(1, Math.floor(shared * inner)) : 0
  const layers = [
    routedLayer(init, name, path => dense(path, inner - units)),
    ...(units > 0 ? [dense(name, units)] : []),
  ]
  return {
    parameters: layers.flatMap(({ parameters }) => parameters),
    run: (p, x, training) =>
      overRows(x, rows => layers.map(layer => layer.run(p, rows, training)).reduce((sum, each) => tf.add(sum, each))),
  }
}

/**
 * Returns a router with its experts, [n, width] -> the same shape.
 * @param expert makes one expert's layer from the prefix of its tensors' names
 */
function routedLayer(init: FeedForwardInit, name: string, expert: (name: string) => Layer): Layer {
  const { width, deviations, experts: count = 0, topK = 1, capacity = 1, copyShare = defaultCopyShare(init) } = init
  const router = `${name}.router.weight`
  const experts = Array.from({ length: count }, (_, index) => ({
    part: expertName(index),
    layer: expert(`${expertName(index)}.${name}`),
  }))
  return {
    parameters: [
      { name: router, shape: [width, count], initialize: normal(deviations[0]) },
      ...experts.flatMap(({ part, layer }) => layer.parameters.map(parameter => ({ ...parameter, part }))),
    ],
    run: (p, x, training) => {
      const layers = experts.map(
        ({ layer }) =>
          (rows: tf.Tensor) =>
            layer.run(p, rows),
      )
      const own = experts.map(({ part }) => training?.trains?.includes(part) ?? true)
      const layer = { router: p[router]!, experts: layers, topK, capacity, shares: expertShares(own, topK, copyShare) }
      return mixture(x, layer, training?.penalties)
    },
  }
}

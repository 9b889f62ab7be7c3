import type { TransformerDescription } from './description.ts'
import { constant, zeros } from './initialize.ts'
import { layerNorm, overRows, rmsNorm } from './layers.ts'
import type { Layer } from './model.ts'

/**
 * Returns a LayerNorm or RMSNorm over the last axis, which has `width` units.
 * @param gain the initial value of its weight
 */
export function normLayer(
  name: string,
  { norm, width }: Pick<TransformerDescription, 'norm' | 'width'>,
  gain = 1,
): Layer {
  const weight = { name: `${name}.weight`, shape: [width], initialize: constant(gain) }
  if (norm.kind === 'rms') {
    return { parameters: [weight], run: (p, x) => overRows(x, rows => rmsNorm(rows, p[weight.name]!, norm.epsilon)) }
  }
  const bias = { name: `${name}.bias`, shape: [width], initialize: zeros }
  return {
    parameters: [weight, bias],
    run: (p, x) => overRows(x, rows => layerNorm(rows, p[weight.name]!, p[bias.name]!)),
  }
}

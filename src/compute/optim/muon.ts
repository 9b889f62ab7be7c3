import { layoutParameters, type ParameterLayout } from '../../core/model/layout.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import { blend } from '../../core/vectors/vector.ts'
import { moments, updateRanges } from './adamw.ts'
import { decays } from './decay.ts'
import { BY_RULE, learningRate, type Optimizer, type OptimizerFactory } from './optimizer.ts'
import { UNPOOLED } from './pooling.ts'

const options = settings(
  {
    description: 'Muon: orthogonalizes the momentum of hidden weight matrices. All other parameters use AdamW.',
    source: 'Jordan et al. 2024, kellerjordan.github.io/posts/muon',
  },
  { learningRate: learningRate(0.004, BY_RULE), ...moments },
)

/**
 * The Muon optimizer, for the matrices between layers (Jordan et al. 2024, with the scale and weight decay of Liu et
 * al. 2025, arXiv:2502.16982):
 * m <- beta1 m + (1 - beta1) g, w <- w - rate (orthogonal(beta1 m + (1 - beta1) g) + decay w).
 * These matrices have no second moment. The other parameters are updated as in adamw.ts.
 */
export const muon = configurable(
  options,
  (init): OptimizerFactory =>
    (layout, graph): Optimizer => {
      const matrices = layout.tensors.filter(tensor => tensor.matrices)
      const others = layout.tensors.filter(tensor => !tensor.matrices)
      return {
        state: muonState(layout),
        async update(parameters, gradients, state, learningRate, age, gradientScale = 1, pooling = UNPOOLED) {
          const [moment1, moment2] = state as [Float32Array, Float32Array]
          const vectors = { parameters, gradients, moment1 }
          let second = 0
          for (const slot of others) {
            const own = { ...viewsOf(vectors, slot), moment2: moment2.subarray(second, second + slot.length) }
            updateRanges(init, [{ start: 0, end: slot.length, decays: decays(slot) }], own, {
              learningRate,
              age,
              gradientScale,
              pooling,
            })
            second += slot.length
          }
          const gain = (1 - init.beta1) * gradientScale
          for (const slot of matrices) {
            const { gradients, moment1 } = viewsOf(vectors, slot)
            blend(moment1, init.beta1, gradients, gain)
            blend(gradients, gain, moment1, init.beta1)
          }
          if (matrices.length === 0) return
          await graph.orthogonalize(gradients)
          for (const slot of matrices) {
            const { parameters, gradients } = viewsOf(vectors, slot)
            blend(parameters, 1 - learningRate * init.weightDecay, gradients, -learningRate)
          }
        },
      }
    },
)

interface Vectors {
  parameters: Float32Array
  gradients: Float32Array
  moment1: Float32Array
}

function viewsOf(vectors: Vectors, { offset, length }: { offset: number; length: number }): Vectors {
  const part = (vector: Float32Array) => vector.subarray(offset, offset + length)
  return { parameters: part(vectors.parameters), gradients: part(vectors.gradients), moment1: part(vectors.moment1) }
}

/** Returns the layouts of Muon's state, which is AdamW's without second moments for the matrices. */
function muonState(layout: ParameterLayout): { moment1: ParameterLayout; moment2: ParameterLayout } {
  return { moment1: layout, moment2: layoutParameters(layout.tensors.filter(({ matrices }) => !matrices)) }
}

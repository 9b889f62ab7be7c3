import * as z from 'zod'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { simdFor } from '../../core/vectors/arena.ts'
import { addScaled, blend } from '../../core/vectors/vector.ts'
import { decayRanges } from './decay.ts'
import { learningRate, type Optimizer } from './optimizer.ts'

const options = settings(
  { description: 'Stochastic gradient descent with momentum.' },
  {
    learningRate: learningRate(0.1, 'He et al. 2016, arXiv:1512.03385'),
    momentum: z.number().min(0).lt(1).default(0.9).register(keyDocumentation, {
      description: 'Momentum; 0 is plain SGD.',
      unit: 'per step',
      source: 'Sutskever et al. 2013, ICML',
    }),
    nesterov: z.boolean().optional().register(keyDocumentation, {
      description: "Nesterov's momentum, in PyTorch's form.",
      default: false,
    }),
    weightDecay: z.number().min(0).max(10).optional().register(keyDocumentation, {
      description: 'L2 penalty on matrices, added to the clipped gradient.',
      default: 0,
    }),
  },
)

/**
 * Stochastic gradient descent with momentum (Sutskever et al. 2013), as in torch.optim.SGD. The learning rate is not
 * part of the velocity, so changes of the schedule take effect immediately: g <- g + decay w, v <- momentum v + g,
 * w <- w - rate v. With Nesterov's momentum, the last is w <- w - rate (g + momentum v).
 */
export const sgd = configurable(
  options,
  ({ momentum, nesterov, weightDecay = 0 }) =>
    (layout: ParameterLayout): Optimizer => {
      const ranges = decayRanges(layout)
      return {
        state: momentum > 0 ? { momentum: layout } : {},
        update(parameters, gradients, [velocity], learningRate, _, gradientScale = 1) {
          const scale = weightDecay > 0 ? 1 : gradientScale
          for (const { start, end, decays } of weightDecay > 0 ? ranges : [])
            blend(
              gradients.subarray(start, end),
              gradientScale,
              parameters.subarray(start, end),
              decays ? weightDecay : 0,
            )
          if (velocity) {
            const rate = nesterov ? learningRate * momentum : learningRate
            followVelocity(parameters, gradients, velocity, { scale, momentum, rate })
          }
          if (!velocity || nesterov) addScaled(parameters, gradients, -learningRate * scale)
        },
      }
    },
)

/**
 * Computes v <- momentum v + scale g and w <- w - rate v. The loop without SIMD is the reference. It rounds to float32
 * after every operation, like the one in assembly/loops.ts.
 */
function followVelocity(
  parameters: Float32Array,
  gradients: Float32Array,
  velocity: Float32Array,
  step: { scale: number; momentum: number; rate: number },
): void {
  const { fround } = Math
  const { length } = parameters
  const scale = fround(step.scale)
  const momentum = fround(step.momentum)
  const rate = fround(step.rate)
  const simd = simdFor(length, parameters, gradients, velocity)
  if (simd) {
    simd.loops.momentum(parameters.byteOffset, gradients.byteOffset, velocity.byteOffset, length, scale, momentum, rate)
    return
  }
  for (let i = 0; i < length; i++) {
    const v = fround(fround(momentum * velocity[i]!) + fround(scale * gradients[i]!))
    velocity[i] = v
    parameters[i] = parameters[i]! - fround(rate * v)
  }
}

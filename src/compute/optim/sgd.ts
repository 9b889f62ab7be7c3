import * as z from 'zod'
import { simdFor } from '../../core/arena.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { addScaled } from '../../core/vector.ts'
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
  },
)

/**
 * Stochastic gradient descent with heavy-ball momentum (Sutskever et al. 2013). The learning rate is not part of the
 * velocity, so changes of the schedule take effect immediately: v <- momentum v + g, w <- w - rate v.
 */
export const sgd = configurable(options, ({ momentum }) => (layout: ParameterLayout): Optimizer => {
  if (momentum === 0) return plainSgd
  return {
    state: { momentum: layout },
    update(parameters, gradients, state, learningRate, _, gradientScale = 1) {
      const velocity = state[0]!
      const { length } = parameters
      const simd = simdFor(length, parameters, gradients, velocity)
      if (simd) {
        const [w, g, v] = [parameters.byteOffset, gradients.byteOffset, velocity.byteOffset]
        simd.loops.momentum(w, g, v, length, gradientScale, momentum, learningRate)
      } else {
        plainUpdate(parameters, gradients, velocity, { scale: gradientScale, momentum, rate: learningRate })
      }
    },
  }
})

/**
 * The update without SIMD, which is the reference. It rounds to float32 after every operation, like the loop in
 * assembly/loops.ts.
 */
function plainUpdate(
  parameters: Float32Array,
  gradients: Float32Array,
  velocity: Float32Array,
  step: { scale: number; momentum: number; rate: number },
): void {
  const { fround } = Math
  const scale = fround(step.scale)
  const momentum = fround(step.momentum)
  const rate = fround(step.rate)
  for (let i = 0; i < parameters.length; i++) {
    const v = fround(fround(momentum * velocity[i]!) + fround(scale * gradients[i]!))
    velocity[i] = v
    parameters[i] = parameters[i]! - fround(rate * v)
  }
}

const plainSgd: Optimizer = {
  state: {},
  update(parameters, gradients, _, learningRate, __, gradientScale = 1) {
    addScaled(parameters, gradients, -learningRate * gradientScale)
  },
}

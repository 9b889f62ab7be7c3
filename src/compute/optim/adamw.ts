import * as z from 'zod'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { type Simd, simdFor } from '../../core/vectors/arena.ts'
import { type DecayRange, decayRanges } from './decay.ts'
import { BY_RULE, learningRate, type Optimizer } from './optimizer.ts'
import { type Pooling, secondMomentGains, UNPOOLED } from './pooling.ts'

const LOSHCHILOV = 'Loshchilov & Hutter 2019, arXiv:1711.05101'
const KINGMA = 'Kingma & Ba 2015, arXiv:1412.6980'
const BROWN = 'Brown et al. 2020, arXiv:2005.14165, appendix B'

/** The settings of AdamW apart from its learning rate. */
export const moments = {
  beta1: z.number().min(0).lt(1).default(0.9).register(keyDocumentation, {
    description: 'Decay of the first moment.',
    unit: 'per step',
    source: KINGMA,
  }),
  beta2: z.number().min(0).lt(1).default(0.95).register(keyDocumentation, {
    description: 'Decay of the second moment.',
    unit: 'per step',
    source: BROWN,
  }),
  epsilon: z.number().gt(0).max(1).default(1e-8).register(keyDocumentation, {
    description: 'Added to the root of the second moment.',
    source: KINGMA,
  }),
  weightDecay: z.number().min(0).max(10).default(0.1).register(keyDocumentation, {
    description: 'Decoupled weight decay, scaled by the learning rate.',
    source: BROWN,
  }),
}

const options = settings(
  { description: 'Adam with decoupled weight decay.', source: LOSHCHILOV },
  { learningRate: learningRate(0.004, BY_RULE), ...moments },
)

export type Moments = Omit<z.output<typeof options>, 'learningRate'>

/**
 * Adam with decoupled weight decay (Loshchilov & Hutter 2019, arXiv:1711.05101, algorithm 2):
 * m <- beta1 m + (1 - beta1) g, v <- beta2 v + (1 - beta2) g^2,
 * w <- w - rate (m / (1 - beta1^t) / (sqrt(v / (1 - beta2^t)) + epsilon) + decay w).
 */
export const adamw = configurable(options, init => (layout: ParameterLayout): Optimizer => {
  const ranges = decayRanges(layout)
  return {
    state: { moment1: layout, moment2: layout },
    update(parameters, gradients, state, learningRate, age, gradientScale = 1, pooling = UNPOOLED) {
      const [moment1, moment2] = state as [Float32Array, Float32Array]
      updateRanges(
        init,
        ranges,
        { parameters, gradients, moment1, moment2 },
        { learningRate, age, gradientScale, pooling },
      )
    },
  }
})

interface UpdateInit {
  learningRate: number
  age: number
  gradientScale: number
  pooling: Pooling
}

/** Applies one AdamW step to some ranges of vectors of equal length. */
export function updateRanges(
  init: Moments,
  ranges: readonly DecayRange[],
  vectors: AdamVectors,
  { learningRate, age, gradientScale, pooling }: UpdateInit,
): void {
  const { parameters, gradients, moment1, moment2 } = vectors
  const factors = adamwFactors(init, learningRate, age, pooling)
  const step = { ...factors, scale: gradientScale }
  const simd = simdFor(parameters.length, parameters, gradients, moment1, moment2)
  const updateRange = simd ? fastUpdate(simd) : plainUpdate
  for (const { start, end, decays } of ranges) {
    step.decay = decays ? factors.decay : 0
    updateRange(vectors, step, start, end)
  }
}

/** Returns the numbers by which one step updates every weight that decays. */
export function adamwFactors(
  init: Moments,
  learningRate: number,
  age: number,
  pooling: Pooling,
): Omit<AdamStep, 'scale'> {
  return {
    beta1: init.beta1,
    decay: learningRate * init.weightDecay,
    ...adamwCorrections(init, learningRate, age),
    ...secondMomentGains(init, age, pooling),
  }
}

/** Smallest normal float32. An epsilon that rounds to 0 would cause 0 / 0. */
const SMALLEST_NORMAL = 2 ** -126

/**
 * Folds the bias corrections into two numbers for all elements: m / (1 - beta1^t) / (sqrt(v / (1 - beta2^t)) + epsilon)
 * = c m / (sqrt(v) + e). Returns e, and c times the learning rate.
 */
export function adamwCorrections(
  { beta1, beta2, epsilon }: Moments,
  learningRate: number,
  age: number,
): { epsilon: number; rate: number } {
  const root = Math.sqrt(1 - beta2 ** (age + 1))
  return { epsilon: Math.max(epsilon * root, SMALLEST_NORMAL), rate: (learningRate * root) / (1 - beta1 ** (age + 1)) }
}

interface AdamVectors {
  parameters: Float32Array
  gradients: Float32Array
  moment1: Float32Array
  moment2: Float32Array
}

interface AdamStep {
  /** Factor of the gradient. */
  scale: number
  beta1: number
  keep2: number
  gain2: number
  meanGain: number
  epsilon: number
  rate: number
  /** Share of a parameter that weight decay subtracts. */
  decay: number
}

type RangeUpdate = (vectors: AdamVectors, step: AdamStep, start: number, end: number) => void

function fastUpdate({ loops }: Simd): RangeUpdate {
  return (
    { parameters, gradients, moment1, moment2 },
    { scale, beta1, keep2, gain2, meanGain, epsilon, rate, decay },
    start,
    end,
  ) =>
    loops.adamw(
      parameters.byteOffset + 4 * start,
      gradients.byteOffset + 4 * start,
      moment1.byteOffset + 4 * start,
      moment2.byteOffset + 4 * start,
      end - start,
      scale,
      beta1,
      1 - beta1,
      keep2,
      gain2,
      meanGain,
      epsilon,
      rate,
      decay,
    )
}

/**
 * The update without SIMD, which is the reference. It rounds to float32 after every operation, like the loop in
 * assembly/loops.ts.
 */
function plainUpdate(
  { parameters, gradients, moment1, moment2 }: AdamVectors,
  step: AdamStep,
  start: number,
  end: number,
): void {
  const { fround, sqrt } = Math
  const scale = fround(step.scale)
  const beta1 = fround(step.beta1)
  const gain1 = fround(1 - step.beta1)
  const keep2 = fround(step.keep2)
  const gain2 = fround(step.gain2)
  const meanGain = fround(step.meanGain)
  const epsilon = fround(step.epsilon)
  const rate = fround(step.rate)
  const decay = fround(step.decay)
  for (let i = start; i < end; i++) {
    const g = fround(scale * gradients[i]!)
    const m = fround(fround(beta1 * moment1[i]!) + fround(gain1 * g))
    const own = fround(fround(keep2 * moment2[i]!) + fround(fround(gain2 * g) * g))
    const v = fround(own + fround(fround(meanGain * m) * m))
    const w = parameters[i]!
    moment1[i] = m
    moment2[i] = v
    const direction = fround(fround(rate * m) / fround(fround(sqrt(v)) + epsilon))
    parameters[i] = w - fround(direction + fround(decay * w))
  }
}

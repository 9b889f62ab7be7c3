import * as tf from '@tensorflow/tfjs-core'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import type { NamedTensors } from '../../models/model.ts'
import { adamwCorrections, type Moments } from '../../optim/adamw.ts'
import type { Optimizer } from '../../optim/optimizer.ts'
import { type Pooling, secondMomentGains } from '../../optim/pooling.ts'
import { type OptimizerConfig, optimizerState } from '../../optim/registry.ts'
import { orthogonalize } from '../orthogonalize.ts'

/** One parameter tensor and the inputs of its update. */
interface UpdatedTensor {
  parameter: tf.Tensor
  /** The clipped gradient. */
  gradient: tf.Tensor
  /** The parameter's optimizer state, by the names of its vectors. */
  state: NamedTensors
  /** Whether weight decay applies. */
  decays: boolean
  /** See `TensorSpec`. */
  matrices: number | undefined
}

type Updated = Pick<UpdatedTensor, 'parameter' | 'state'>

/** An optimizer of `optim/` as tfjs code for a graph, with the same equations and state. */
export interface UpdateExpression extends Expression {
  /** See `Optimizer`. */
  readonly state: Optimizer['state']
}

interface Expression {
  /** Names of the scalars that change from step to step. */
  readonly scalars: readonly string[]
  /** Returns the values of the `scalars` for one step. */
  at(learningRate: number, age: number, pooling: Pooling): Readonly<Record<string, number>>
  /** Returns all tensors and their state after the update. */
  update(tensors: readonly UpdatedTensor[], scalars: NamedTensors): Updated[]
}

export function updateExpression(config: OptimizerConfig, layout: ParameterLayout): UpdateExpression {
  return { ...expressionOf(config), state: optimizerState(config, layout) }
}

function expressionOf(config: OptimizerConfig): Expression {
  switch (config.kind) {
    case 'adamw':
      return adamw(config)
    case 'muon':
      return muon(config)
    case 'sgd':
      return sgd(config)
  }
}

function adamw(options: Moments): Expression {
  const { beta1, weightDecay } = options
  return {
    scalars: ['rate', 'epsilon', 'keep', 'keep2', 'gain2', 'meanGain'],
    at: (learningRate, age, pooling) => ({
      ...secondMomentGains(options, age, pooling),
      ...adamwCorrections(options, learningRate, age),
      keep: 1 - learningRate * weightDecay,
    }),
    update: (tensors, { rate, epsilon, keep, keep2, gain2, meanGain }) =>
      tensors.map(({ parameter, gradient, state, decays }) => {
        const moment1 = tf.add(tf.mul(state.moment1!, beta1), tf.mul(gradient, 1 - beta1))
        const own = tf.add(tf.mul(state.moment2!, keep2!), tf.mul(tf.square(gradient), gain2!))
        const moment2 = tf.add(own, tf.mul(tf.square(moment1), meanGain!))
        const step = tf.div(tf.mul(moment1, rate!), tf.add(tf.sqrt(moment2), epsilon!))
        return {
          parameter: tf.sub(decays ? tf.mul(parameter, keep!) : parameter, step),
          state: { moment1, moment2 },
        }
      }),
  }
}

function muon(options: Moments): Expression {
  const { beta1 } = options
  const others = adamw(options)
  return {
    scalars: [...others.scalars, 'learningRate'],
    at: (learningRate, ...step) => ({ ...others.at(learningRate, ...step), learningRate }),
    update(tensors, scalars) {
      const momentum = (m: tf.Tensor, gradient: tf.Tensor) => tf.add(tf.mul(m, beta1), tf.mul(gradient, 1 - beta1))
      const matrices = tensors.filter(tensor => tensor.matrices)
      const moments = matrices.map(({ state, gradient }) => momentum(state.moment1!, gradient))
      const directions = orthogonalize(
        matrices.map(({ gradient, matrices }, i) => ({ value: momentum(moments[i]!, gradient), matrices: matrices! })),
      )
      return tensors.map(tensor => {
        const i = matrices.indexOf(tensor)
        if (i < 0) return others.update([tensor], scalars)[0]!
        const step = tf.mul(directions[i]!, scalars.learningRate!)
        return { parameter: tf.sub(tf.mul(tensor.parameter, scalars.keep!), step), state: { moment1: moments[i]! } }
      })
    },
  }
}

function sgd({ momentum, nesterov, weightDecay = 0 }: Extract<OptimizerConfig, { kind: 'sgd' }>): Expression {
  return {
    scalars: ['rate'],
    at: rate => ({ rate }),
    update: (tensors, { rate }) =>
      tensors.map(({ parameter, gradient, state, decays }) => {
        const slope = decays && weightDecay > 0 ? tf.add(gradient, tf.mul(parameter, weightDecay)) : gradient
        const velocity = state.momentum ? tf.add(tf.mul(state.momentum, momentum), slope) : slope
        const direction = state.momentum && nesterov ? tf.add(slope, tf.mul(velocity, momentum)) : velocity
        return {
          parameter: tf.sub(parameter, tf.mul(direction, rate!)),
          state: { ...(state.momentum && { momentum: velocity }) },
        }
      }),
  }
}

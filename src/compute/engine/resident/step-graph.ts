import {
  add,
  maximum,
  mul,
  reciprocal,
  type Scalar,
  sqrt,
  square,
  sub,
  sum,
  type Tensor,
  zerosLike,
} from '@tensorflow/tfjs-core'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import type { Model, NamedTensors } from '../../models/model.ts'
import { decays } from '../../optim/decay.ts'
import type { UpdateSettings } from '../../optim/update-settings.ts'
import type { Precision } from '../engine.ts'
import { lossAndGradients, lossScaleName } from '../gradients.ts'
import type { Graph } from '../graph.ts'
import {
  batchInput,
  batchOf,
  parameterInputs,
  parameterName,
  parametersOf,
  scalarInput,
  withFrozen,
} from '../signature.ts'
import { traceOrSurvey } from '../survey.ts'
import { registerGradients } from '../tfjs-gradients.ts'
import type { TraceInput } from '../trace.ts'
import type { UpdateExpression } from './update-expressions.ts'

/** Names of a step's vectors, each with one tensor per parameter. */
export const stateName = (vector: string) => (name: string) => `${vector}/${name}`
export const sumName = (name: string) => `sum/${name}`
/** Name of the output that replaces an input in the next run. */
export const nextName = (input: string) => `next/${input}`

export interface StepGraphInit {
  model: Model
  layout: ParameterLayout
  /** Examples in a micro-batch. */
  batchSize: number
  /** Micro-batches in a step. */
  microBatches: number
  /** Whether the micro-batch is not the step's first, so that its gradient is added to `sum/...`. */
  continues: boolean
  precision: Precision
}

const inputsOf = ({ model, layout, batchSize, continues, precision }: StepGraphInit): TraceInput[] => [
  ...parameterInputs(withFrozen(layout, model)),
  ...(continues ? parameterInputs(layout, sumName) : []),
  ...model.inputs(batchSize).map(batchInput),
  ...(precision === 'mixed' ? [scalarInput(lossScaleName)] : []),
]

/**
 * The graph of a micro-batch before the last: parameters, batch and previous sums -> its share of the mean `loss`, and
 * `next/sum/...`, the mean gradient so far.
 * @throws MurmurError `KERNEL_UNSUPPORTED`
 */
export async function accumulationGraph(init: StepGraphInit): Promise<Graph> {
  await registerGradients()
  return await traceOrSurvey(inputsOf(init), tensors => {
    const { loss, gradients } = meanGradients(init, tensors)
    return { loss, ...named(init.layout, gradients, name => nextName(sumName(name))) }
  })
}

/**
 * The graph of the last micro-batch and the update: parameters, optimizer state, batch, scalars -> its share of the
 * mean `loss`, `gradientNorm` of the whole batch, and the new parameters and state.
 * @throws MurmurError `KERNEL_UNSUPPORTED`
 */
export async function updateGraph(init: StepGraphInit & UpdateSettings, update: UpdateExpression): Promise<Graph> {
  await registerGradients()
  const { layout, gradientClip } = init
  const inputs = [
    ...inputsOf(init),
    ...Object.entries(update.state).flatMap(([vector, own]) => parameterInputs(own, stateName(vector))),
    ...[...update.scalars, ...(gradientClip > 0 ? ['threshold', 'ceiling'] : [])].map(scalarInput),
  ]
  return await traceOrSurvey(inputs, tensors => {
    const { loss, gradients } = meanGradients(init, tensors)
    const squares = layout.tensors.flatMap(({ statistic }, i) => (statistic ? [] : [sum(square(gradients[i]!))]))
    const gradientNorm = sqrt(squares.reduce((all, one) => add(all, one)))
    const scale = gradientClip > 0 ? clipScale(gradientNorm, tensors) : undefined
    const vectors = Object.keys(update.state)
    const updated = update.update(
      layout.tensors.map(({ name, ...slot }, i) => ({
        parameter: tensors[parameterName(name)]!,
        gradient: slot.statistic ? zerosLike(gradients[i]!) : scale ? mul(gradients[i]!, scale) : gradients[i]!,
        state: Object.fromEntries(vectors.map(vector => [vector, tensors[stateName(vector)(name)]!])),
        decays: decays(slot),
        matrices: slot.matrices,
      })),
      tensors,
    )
    const outputs: Record<string, Tensor> = { loss, gradientNorm }
    for (const [i, { name, statistic }] of layout.tensors.entries()) {
      const { parameter, state } = updated[i]!
      outputs[nextName(parameterName(name))] = statistic ? sub(tensors[parameterName(name)]!, gradients[i]!) : parameter
      for (const [vector, value] of Object.entries(state)) outputs[nextName(stateName(vector)(name))] = value
    }
    return outputs
  })
}

/** Returns the factor by which a gradient of this norm is clipped: see `clipBounds`. */
const clipScale = (norm: Tensor, { threshold, ceiling }: NamedTensors): Tensor =>
  mul(ceiling!, reciprocal(maximum(norm, threshold!)))

function meanGradients(
  { model, layout, batchSize, microBatches, continues }: StepGraphInit,
  tensors: NamedTensors,
): { loss: Tensor; gradients: Tensor[] } {
  const batch = batchOf(tensors, model.inputs(batchSize))
  const names = layout.tensors.map(({ name }) => name)
  const all = parametersOf(tensors, withFrozen(layout, model))
  const share = (...values: Tensor[]): Scalar => {
    const loss = model.loss({ ...all, ...Object.fromEntries(names.map((name, i) => [name, values[i]!])) }, batch)
    return microBatches > 1 ? mul(loss, 1 / microBatches) : loss
  }
  const values = names.map(name => tensors[parameterName(name)]!)
  const found = lossAndGradients(share, values, tensors[lossScaleName])
  if (!continues) return found
  return { ...found, gradients: found.gradients.map((one, i) => add(one, tensors[sumName(names[i]!)]!)) }
}

const named = (layout: ParameterLayout, tensors: readonly Tensor[], nameOf: (name: string) => string) =>
  Object.fromEntries(layout.tensors.map(({ name }, i) => [nameOf(name), tensors[i]!]))

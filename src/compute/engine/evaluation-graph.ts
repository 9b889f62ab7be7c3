import type { ParameterLayout } from '../../core/model/layout.ts'
import type { Model } from '../models/model.ts'
import type { Measurement } from './engine.ts'
import type { Graph } from './graph.ts'
import { disableDropout } from './passes/dropout.ts'
import type { Elements } from './session.ts'
import { batchInput, batchOf, parameterInputs, parametersOf, withFrozen } from './signature.ts'
import { traceOrSurvey } from './survey.ts'

/**
 * Traces the model's `evaluate`: parameters and batch -> scalars. Dropout is inactive.
 * @throws MurmurError `KERNEL_UNSUPPORTED`
 */
export async function evaluationGraph(model: Model, layout: ParameterLayout, batchSize: number): Promise<Graph> {
  const inputs = model.inputs(batchSize)
  const read = withFrozen(layout, model)
  const traced = await traceOrSurvey([...parameterInputs(read), ...inputs.map(batchInput)], tensors => ({
    ...model.evaluate(parametersOf(tensors, read), batchOf(tensors, inputs)),
  }))
  return disableDropout(traced)
}

/** Converts the outputs of an `evaluationGraph`. */
export function measurementOf({ loss, ...metrics }: Readonly<Record<string, Elements>>): Measurement {
  const values = Object.entries(metrics).map(([name, [value]]) => [name, value!] as const)
  return { loss: loss![0]!, metrics: Object.fromEntries(values) }
}

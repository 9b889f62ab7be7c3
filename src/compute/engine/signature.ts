import type { Tensor } from '@tensorflow/tfjs-core'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { InputSpec, Model, NamedTensors } from '../models/model.ts'
import { type Batch, gradientTensors, type ReadMemory, type TrainingMemory } from './engine.ts'
import type { Bindings } from './session.ts'
import type { TraceInput } from './trace.ts'

/** Names of a model's tensors as inputs and outputs of graphs, which share one namespace. */
export const parameterName = (name: string) => `parameter/${name}`
export const gradientName = (name: string) => `gradient/${name}`
const inputName = (name: string) => `input/${name}`

type Tensors = Pick<ParameterLayout, 'tensors'>

/** The tensors of a layout, and the frozen ones that the model reads beside them. */
export const withFrozen = ({ tensors }: Tensors, { frozen }: Pick<Model, 'frozen'>): Tensors => ({
  tensors: [...tensors, ...(frozen?.layout.tensors ?? [])],
})

/** Inputs of a graph, one for each parameter. */
export const parameterInputs = (layout: Tensors, nameOf: (name: string) => string = parameterName): TraceInput[] =>
  layout.tensors.map(({ name, shape }) => ({ name: nameOf(name), shape, dtype: 'float32' }))

export const batchInput = (spec: InputSpec): TraceInput => ({ ...spec, name: inputName(spec.name) })

export const scalarInput = (name: string): TraceInput => ({ name, shape: [], dtype: 'float32' })

/** Maps the inputs of a traced graph to the model's names. */
export const parametersOf = (
  tensors: NamedTensors,
  layout: Tensors,
  nameOf: (name: string) => string = parameterName,
): NamedTensors => Object.fromEntries(layout.tensors.map(({ name }) => [name, tensors[nameOf(name)]!]))

export const batchOf = (tensors: Record<string, Tensor>, inputs: readonly InputSpec[]): NamedTensors =>
  Object.fromEntries(inputs.map(({ name }) => [name, tensors[inputName(name)]!]))

/** Maps a batch to the inputs of a graph. */
export const feedsOf = (batch: Batch): Bindings =>
  Object.fromEntries(Object.entries(batch).map(([name, values]) => [inputName(name), values]))

/** Views of a flat vector, one for each parameter. */
export const views = (layout: Tensors, memory: Float32Array, nameOf: (name: string) => string): Bindings =>
  Object.fromEntries(
    layout.tensors.map(({ name, offset, length }) => [nameOf(name), memory.subarray(offset, offset + length)]),
  )

/** Views of all parameters that a model reads. */
export const parameterViews = ({ layout, parameters, frozen }: ReadMemory): Bindings => ({
  ...views(layout, parameters, parameterName),
  ...(frozen && views(frozen.layout, frozen.parameters, parameterName)),
})

/** Views of the gradients that are computed. */
export const gradientViews = (memory: TrainingMemory): Bindings =>
  views({ tensors: gradientTensors(memory) }, memory.gradients, gradientName)

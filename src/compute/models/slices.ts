import { sizeOf } from '../engine/graph.ts'
import { classifier } from './classifier.ts'
import type { Cut, Model, ModelParameter, ModelPart, SliceOf } from './model.ts'

export const WHOLE: SliceOf = { index: 0, count: 1 }

/** Returns the range [from, to) of a layer's units that a slice computes. */
export const unitsOf = (units: number, { index, count }: SliceOf): readonly [from: number, to: number] => [
  Math.floor((units * index) / count),
  Math.floor((units * (index + 1)) / count),
]

/** Returns a slice's share of a parameter. Its values are initialised like the same ones of the whole tensor. */
export function cutParameter(
  parameter: Omit<ModelParameter, 'part'>,
  axis: number,
  [from, to]: readonly [number, number],
  groups = 1,
): Omit<ModelParameter, 'part'> {
  const { shape, initialize } = parameter
  if (groups * (to - from) === shape[axis]) return parameter
  const cut = { axis, shape, groups, from, to }
  return {
    ...parameter,
    shape: shape.with(axis, groups * (to - from)),
    cut,
    initialize: (values, random) => {
      const whole = new Float32Array(sizeOf(shape))
      initialize(whole, random)
      for (const [place, part] of runs(cut)) values.set(whole.subarray(place, place + part.length), part.start)
    },
  }
}

/** Returns a slice's share of parameters whose `axis` consists of `units` equal pieces. */
export function sliceParameters(
  parameters: readonly Omit<ModelParameter, 'part'>[],
  axis: number,
  units: number,
  slice: SliceOf,
): Omit<ModelParameter, 'part'>[] {
  const [from, to] = unitsOf(units, slice)
  return parameters.map(parameter => {
    const size = parameter.shape[axis]! / units
    return cutParameter(parameter, axis, [from * size, to * size])
  })
}

/** Puts the values of a slice into the whole tensor. */
export function placeSlice(whole: Float32Array, values: Float32Array, cut: Cut): void {
  for (const [place, { start, length }] of runs(cut)) whole.set(values.subarray(start, start + length), place)
}

/**
 * Yields each contiguous range of a slice's values: where it starts in the whole tensor, and where it is in the slice.
 */
function* runs({ axis, shape, groups, from, to }: Cut): Generator<[number, { start: number; length: number }]> {
  const inner = sizeOf(shape.slice(axis + 1))
  const units = shape[axis]! / groups
  const length = (to - from) * inner
  const count = sizeOf(shape.slice(0, axis)) * groups
  for (let i = 0; i < count; i++) yield [(i * units + from) * inner, { start: i * length, length }]
}

/** What one peer computes under tensor parallelism, where several peers share each layer of a model. */
export interface Slice {
  /** The part before the first shared layer. Slice 0 computes it, and also the norms and the head. */
  readonly embedding: ModelPart
  readonly layers: readonly { norm: ModelPart; branch: ModelPart }[]
  readonly head: Model
  /** The parameters that this slice holds. */
  readonly parameters: readonly ModelParameter[]
}

/**
 * Cuts a model into `count` slices.
 * @throws RangeError if the model has no layers that can be shared
 */
export const cutSlices = (model: Model, count: number): Slice[] =>
  Array.from({ length: count }, (_, index) => cutSlice(model, { index, count }))

function cutSlice(model: Model, slice: SliceOf): Slice {
  const [embedding, ...blocks] = model.parts ?? []
  const head = blocks.pop()
  if (!embedding || !head || !blocks.every(({ layers }) => layers)) {
    throw new RangeError('This model cannot be split into slices: use a dense gpt or llama')
  }
  const layers = blocks.flatMap(({ layers = [] }) =>
    layers.map(({ norm, branch }) => ({ norm, branch: branch(slice) })),
  )
  const isFirst = slice.index === 0
  const parts = isFirst
    ? [embedding, ...layers.flatMap(({ norm, branch }) => [norm, branch]), head]
    : layers.map(({ branch }) => branch)
  const targets = model
    .inputs(1)
    .find(({ name }) => name === 'targets')!
    .shape.slice(1)
  return {
    embedding,
    layers,
    head: classifier({ parts: [head], targets }),
    parameters: parts.flatMap(({ name, parameters }) => parameters.map(each => ({ part: name, ...each }))),
  }
}

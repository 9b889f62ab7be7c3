import { range, reshape, type Tensor } from '@tensorflow/tfjs-core'
import { layoutParameters, type ParameterLayout } from '../../core/model/layout.ts'
import { type Graph, sizeOf } from '../engine/graph.ts'
import { type OptimizeInit, optimize } from '../engine/optimize.ts'
import { batchInput, batchOf } from '../engine/signature.ts'
import { accumulate } from '../engine/stage/accumulate.ts'
import { jointGraph, OUTPUT, OUTPUT_GRADIENT } from '../engine/stage/joint-graph.ts'
import { splitGraph } from '../engine/stage/split-graph.ts'
import { traceOrSurvey } from '../engine/survey.ts'
import type { AdaptedPart } from '../models/adapter.ts'
import type { InputSpec, NamedTensors, Packing } from '../models/model.ts'
import { LONG_SEQUENCE } from '../models/tiled-attention.ts'

/** The shape of one pass's tokens: `rows` sequences of `time` tokens each. */
export interface PassShape {
  rows: number
  time: number
  /** Whether the pass is one row of several examples, with `positions` and a `mask`. */
  packed: boolean
}

/**
 * The graphs of one part of a model, which also serve all other parts with its signature. Frozen weights are inputs of
 * the graphs, as a batch's tensors are.
 */
export interface TracedPart {
  forward: Graph
  /** The backward pass, which adds to the adapter's gradients. The embedding has one only with a soft prompt. */
  backward?: Graph
  /** The lengths of the activations that the backward pass reads, by name. */
  kept: ReadonlyMap<string, number>
  /** The graphs' names for the frozen weights, in the part's order. `adapter` has those for the adapter's tensors. */
  weights: readonly string[]
  adapter: ParameterLayout
}

export const isEmbedding = ({ input }: AdaptedPart): boolean => input.dtype === 'int32'

export const signatureOf = ({ signature, name }: AdaptedPart): string => signature ?? name

/** Returns the width of the residual stream. */
export const widthOf = (part: AdaptedPart): number =>
  (isEmbedding(part) ? part.base.parameters[0]! : part.input).shape.at(-1)!

/**
 * Returns the frozen weights that are expanded whole to float32: all but the token table, of which a pass needs only
 * some rows.
 */
export const denseWeights = (part: AdaptedPart): AdaptedPart['parameters'] =>
  part.base.parameters.slice(isEmbedding(part) ? 1 : 0)

/**
 * Returns the name of a part's main input. A block takes the residual stream. The embedding takes the tokens' rows in
 * place of its table, and they need no gradient.
 */
export const inputName = (part: AdaptedPart): string => (isEmbedding(part) ? part.base.parameters[0]!.name : 'inputs')

/** Traces a part's forward and backward graphs for passes of one shape. */
export async function tracePart(part: AdaptedPart, shape: PassShape, init: OptimizeInit): Promise<TracedPart> {
  const { rows, time, packed } = shape
  const stream = [rows, (part.virtualTokens ?? 0) + time, widthOf(part)]
  const weights = denseWeights(part).map(({ name, shape }): InputSpec => ({ name, shape, dtype: 'float32' }))
  const packing: InputSpec[] = [
    { name: 'positions', shape: [time], dtype: 'int32' },
    { name: 'mask', shape: [time, time], dtype: 'float32' },
  ]
  const inputs: InputSpec[] = [
    { name: inputName(part), shape: isEmbedding(part) ? [rows * time, widthOf(part)] : stream, dtype: 'float32' },
    ...weights,
    ...(packed ? packing : []),
  ]
  const packingOf = ({ positions, mask }: NamedTensors): Packing | undefined =>
    mask && { positions: positions!, mask, rows: range(0, time, 1, 'int32') }
  const adapter = layoutParameters(part.parameters.map(parameter => ({ ...parameter, part: part.name })))
  const names = { weights: weights.map(({ name }) => name), adapter }
  const run = (trained: NamedTensors, batch: NamedTensors): Tensor => {
    const input = batch.inputs ?? reshape(range(0, rows * time, 1, 'int32'), [rows, time])
    return part.run({ ...batch, ...trained }, input, undefined, packingOf(batch))
  }
  if (isEmbedding(part) && adapter.length === 0) {
    const forward = await traceOrSurvey(inputs.map(batchInput), tensors => ({
      [OUTPUT]: run({}, batchOf(tensors, inputs)),
    }))
    return { ...names, forward: optimize(forward, init), kept: new Map() }
  }
  const joint = await jointGraph({ layout: adapter, inputs, outputShape: stream, run })
  // Short sequences also store the results of norms, RoPE and gates, and the tiles of attention.
  const keeps = time < LONG_SEQUENCE ? ['Mul', 'Add', 'Slice', 'Sigmoid'] : []
  const { forward, backward, kept } = splitGraph(optimize(joint, init), OUTPUT, OUTPUT_GRADIENT, keeps)
  const lengths = new Map([...kept].map(([name, value]) => [name, sizeOf(value.shape)]))
  return { ...names, forward, backward: accumulate(backward, adapter), kept: lengths }
}

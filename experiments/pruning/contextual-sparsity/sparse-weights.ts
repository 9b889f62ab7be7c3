import { type GraphWeights, nameOf } from '../../../src/compute/decoder/graph-weights.ts'
import type { Network } from '../../../src/compute/decoder/network.ts'
import type { ModelWriter } from '../../../src/compute/engine/onnx/model-writer.ts'
import type { Matrix } from '../../../src/compute/models/description.ts'
import { type ModelMemory, tensorOf } from '../../../src/compute/models/model-memory.ts'
import { type Format, UnitRows } from './unit-rows.ts'

export interface Model {
  network: Network
  memory: ModelMemory
}

/** What ranks a unit: the norm of its output, which takes both projections to know, or the magnitude of just one. */
export const criteria = ['oracle', 'gate', 'up'] as const
export type Criterion = (typeof criteria)[number]

/** Stands in for the two products of each SwiGLU layer, and leaves the rest of the decoder's graph as it is. */
export type Sparsifier = (dense: GraphWeights) => GraphWeights['multiply']

/** Computes all units and zeroes the skipped ones. This gives the loss for many tokens in one pass. */
export function masked({ network, memory }: Model, criterion: Criterion, skipped: number): Sparsifier {
  let projected: string
  const score = (writer: ModelWriter, activations: string, down: Matrix): string => {
    if (criterion === 'oracle') {
      const norms = Float32Array.from(unitsOfDown(memory, down), unit => Math.hypot(...unit))
      return writer.add('Mul', [activations, writer.constant(`${nameOf(down)}.norms`, norms)])
    }
    const halves = [`${projected}-gate`, `${projected}-up`] as const
    const [gate, up] = writer.addMany('Split', [projected], halves, { axis: -1, num_outputs: 2 })
    return criterion === 'gate' ? silu(writer, gate) : up
  }
  return dense => (writer, x, matrix) => {
    if (isGateAndUp(network, matrix)) {
      projected = dense.multiply(writer, x, matrix)
      return projected
    }
    if (!isDown(network, matrix)) return dense.multiply(writer, x, matrix)
    const kept = largest(writer, score(writer, x, matrix), matrix.inputs * (1 - skipped))
    const values = writer.add('GatherElements', [x, kept], { axis: -1 })
    const zeros = writer.add('Sub', [x, x])
    return dense.multiply(writer, writer.add('ScatterElements', [zeros, kept, values], { axis: -1 }), matrix)
  }
}

/** Computes the gate, and reads only the kept units of the other two matrices. For one token in a pass. */
export function gathered({ network, memory }: Model, format: Format, skipped: number): Sparsifier {
  let kept: string
  return dense => (writer, x, matrix) => {
    if (isDown(network, matrix))
      return new UnitRows(writer, nameOf(matrix), unitsOfDown(memory, matrix), kept, format).weightedSum(x)
    if (!isGateAndUp(network, matrix)) return dense.multiply(writer, x, matrix)
    const [gateName, upName] = matrix.tensors
    const [width, units] = [matrix.inputs, matrix.outputs / 2]
    const gate = dense.multiply(writer, x, { ...matrix, tensors: [gateName], outputs: units })
    kept = writer.add('Reshape', [largest(writer, silu(writer, gate), units * (1 - skipped)), writer.list([-1])])
    const values = tensorOf(memory, upName!)
    const rows = Array.from({ length: units }, (_, i) => values.subarray(i * width, (i + 1) * width))
    const up = new UnitRows(writer, upName!, rows, kept, format).dot(x)
    return writer.add('Concat', [writer.add('Gather', [gate, kept], { axis: -1 }), up], { axis: -1 })
  }
}

/** A dense model without a share of its feed-forward weights: the speed if selection were free. Its logits mean nothing. */
export function narrowed({ network, memory }: Model, share: number): Model {
  const slots = new Map(memory.layout.tensors.map(slot => [slot.name, slot]))
  const blocks = network.blocks.map(block => {
    const [into, down] = block.feedForward
    const units = 32 * Math.round((down.inputs * (1 - share)) / 32) // whole quantization blocks
    const length = units * network.width
    for (const { tensors } of block.feedForward) {
      const { offset } = slots.get(tensors[0])!
      for (const [i, name] of tensors.entries())
        slots.set(name, { ...slots.get(name)!, offset: offset + i * length, length })
    }
    return {
      ...block,
      feedForward: [
        { ...into, outputs: 2 * units },
        { ...down, inputs: units },
      ] as const,
    }
  })
  const layout = { ...memory.layout, tensors: [...slots.values()] }
  return { network: { ...network, blocks }, memory: { ...memory, layout } }
}

const isGateAndUp = ({ blocks }: Network, matrix: Matrix): boolean =>
  blocks.some(block => block.feedForward[0] === matrix)
const isDown = ({ blocks }: Network, matrix: Matrix): boolean => blocks.some(block => block.feedForward[1] === matrix)
const silu = (writer: ModelWriter, x: string): string => writer.add('QuickGelu', [x], { alpha: { float: 1 } })

/** Indices of the largest magnitudes, for each token. */
function largest(writer: ModelWriter, scores: string, count: number): string {
  const inputs = [writer.add('Abs', [scores]), writer.list([Math.round(count)])]
  return writer.addMany('TopK', inputs, [`${scores}-top`, `${scores}-kept`] as const, { sorted: 0 })[1]
}

/** The down projection stores each unit as a column. */
function unitsOfDown(memory: ModelMemory, { tensors, inputs, outputs }: Matrix): Float32Array[] {
  const values = tensorOf(memory, tensors[0])
  return Array.from({ length: inputs }, (_, unit) =>
    new Float32Array(outputs).map((_, i) => values[i * inputs + unit]!),
  )
}

import { rootMeanSquare } from '../core/vector.ts'
import { table } from './table.ts'

export interface TensorInspection {
  name: string
  shape: readonly number[]
  parameters: number
  /** The root mean square of the tensor's values. */
  rms: number
}

/**
 * Returns the size and magnitude of each tensor, for `murmur inspect`.
 * @param parameters the values of all tensors, one after the other
 */
export function inspectTensors(
  tensors: readonly { name: string; shape: readonly number[] }[],
  parameters: Float32Array,
): TensorInspection[] {
  let offset = 0
  return tensors.map(({ name, shape }) => {
    const length = shape.reduce((product, size) => product * size, 1)
    const values = parameters.subarray(offset, offset + length)
    offset += length
    return { name, shape, parameters: length, rms: rootMeanSquare(values) }
  })
}

export function tensorLines(tensors: readonly TensorInspection[]): string[] {
  return table(
    ['tensor', 'shape', 'parameters', 'rms'],
    tensors.map(({ name, shape, parameters, rms }) => [name, shape.join(' x '), parameters, rms.toPrecision(3)]),
  )
}

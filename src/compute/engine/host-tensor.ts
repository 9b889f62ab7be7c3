import type { Tensor } from 'onnxruntime-node'
import { sizeOf } from './graph.ts'
import type { Runtime } from './runtime.ts'

/**
 * Creates a tensor that uses the given memory without a copy.
 * @param name the name of the graph's input or output, for the error
 */
export function hostTensor(
  runtime: Runtime,
  name: string,
  memory: Float32Array | Int32Array,
  shape: readonly number[],
): Tensor {
  requireSize(name, memory, shape)
  return memory instanceof Int32Array
    ? new runtime.Tensor('int32', memory, shape)
    : new runtime.Tensor('float32', memory, shape)
}

/** @throws TypeError if the memory does not have the size of the shape */
export function requireSize(name: string, memory: Float32Array | Int32Array, shape: readonly number[]): void {
  if (memory.length !== sizeOf(shape)) {
    throw new TypeError(`Expected \`${name}\` to have ${sizeOf(shape)} elements for [${shape}], got ${memory.length}`)
  }
}

import type { ParameterLayout } from '../../core/model/layout.ts'

/** Parameters in memory that threads can share. */
export interface ModelMemory {
  layout: ParameterLayout
  parameters: Float32Array<SharedArrayBuffer>
}

/** Returns a view of one tensor's values in the parameter vector. */
export function tensorOf({ layout, parameters }: ModelMemory, name: string): Float32Array {
  const { offset, length } = slotOf(layout, name)
  return parameters.subarray(offset, offset + length)
}

/** @throws RangeError if the layout has no such tensor */
export function slotOf({ tensors }: ParameterLayout, name: string): ParameterLayout['tensors'][number] {
  const slot = tensors.find(tensor => tensor.name === name)
  if (!slot) throw new RangeError(`Expected a tensor ${name} in the layout`)
  return slot
}

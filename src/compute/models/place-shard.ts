import type { ModelParameter } from './model.ts'
import { placeSlice } from './slices.ts'

type Tensors = ReadonlyMap<string, Float32Array>

/** Puts the tensors of a stage or slice into those of the whole model. */
export function placeShard(parameters: readonly ModelParameter[], values: Tensors, whole: Tensors): void {
  for (const { name, cut } of parameters) {
    if (cut) placeSlice(whole.get(name)!, values.get(name)!, cut)
    else whole.get(name)!.set(values.get(name)!)
  }
}

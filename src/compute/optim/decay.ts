import type { ParameterLayout, TensorSpec } from '../../core/model/layout.ts'

/** Range of a parameter vector to which weight decay applies, or does not apply. */
export interface DecayRange {
  start: number
  end: number
  decays: boolean
}

/**
 * Returns whether weight decay applies to a tensor. It applies to trained matrices, not to biases and gains of norms.
 */
export const decays = ({ shape, statistic, frozen }: Pick<TensorSpec, 'shape' | 'statistic' | 'frozen'>): boolean =>
  shape.length >= 2 && !statistic && !frozen

/**
 * Returns the ranges with and without weight decay, which applies to matrices only, as in the training of GPT-2 and
 * nanoGPT. Adjacent tensors with the same setting share a range.
 */
export function decayRanges(layout: ParameterLayout): DecayRange[] {
  const ranges: DecayRange[] = []
  for (const slot of layout.tensors) {
    const last = ranges.at(-1)
    const end = slot.offset + slot.length
    if (last?.decays === decays(slot)) last.end = end
    else ranges.push({ start: slot.offset, end, decays: decays(slot) })
  }
  return ranges
}

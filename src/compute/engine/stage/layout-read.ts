import type { ParameterLayout } from '../../../core/model/layout.ts'
import type { ModelPart } from '../../models/model.ts'

/** Returns the layout with only the tensors that the given parts of the model read. Their offsets are unchanged. */
export function layoutRead(layout: ParameterLayout, parts: readonly ModelPart[]): ParameterLayout {
  const names = new Set(
    parts.flatMap(({ parameters, borrowed = [] }) => [...parameters.map(({ name }) => name), ...borrowed]),
  )
  return { ...layout, tensors: layout.tensors.filter(({ name }) => names.has(name)) }
}

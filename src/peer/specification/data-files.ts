import { shippedText } from '../../compute/data/shipped-text.ts'
import type { RunSpecification } from './schema.ts'

/** The files that a run trains on; none where it trains on text that every peer has. */
export function dataFiles({ data }: RunSpecification): readonly string[] {
  if (data.kind !== 'text') return [...new Set([data.images, data.labels ?? data.images])]
  return data.paths.every(path => path === shippedText) ? [] : data.paths
}

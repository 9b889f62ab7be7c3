import { placeholderContent, shippedText } from '../../compute/data/paths/placeholders.ts'
import type { RunSpecification } from './schema.ts'

/** Returns the files that a run trains on; none where it trains on text that every peer has. */
export function dataFiles({ data }: RunSpecification): readonly string[] {
  if (data.kind !== 'text') return [...new Set([data.images, data.labels ?? data.images])]
  return data.paths.every(path => path === shippedText) ? [] : data.paths
}

/** Whether the specification leaves it to each site to name its files. */
export const bringsOwnData = (specification: RunSpecification): boolean =>
  placeholderContent(dataFiles(specification)) !== undefined

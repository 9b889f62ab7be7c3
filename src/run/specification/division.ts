import type { Division } from '../../core/model/shard-layout.ts'
import type { RunSpecification } from './schema.ts'

/** Returns how a run's model is split into stages or slices; undefined if each peer has all of it, or experts. */
export function divisionOf({
  stages,
  stageBlocks,
  slices,
}: Pick<RunSpecification, 'stages' | 'stageBlocks' | 'slices'>): Division | undefined {
  if (stages !== undefined) return { kind: 'stage', count: stages, ...(stageBlocks && { blocks: stageBlocks }) }
  return slices === undefined ? undefined : { kind: 'slice', count: slices }
}

/** Returns the run without the settings that cut its model into stages or slices. */
export function undivided(specification: RunSpecification): RunSpecification {
  const { stages, stageBlocks, slices, activations, staleness, ...whole } = specification
  return whole
}

import type { RunSpecification } from './schema.ts'

type Written = Partial<Pick<RunSpecification, 'activations' | 'staleness'>>

/** Returns the activations' format and the staleness of a run in pipeline stages, with their defaults. */
export const stageSettings = ({ activations = 'int6', staleness }: Written) => ({
  format: activations,
  // Whoever asks for exact activations wants exact gradients too.
  staleness: staleness ?? (activations === 'float32' ? 0 : ('auto' as const)),
})

import type { RunSpecification } from './schema.ts'

type Written = Partial<Pick<RunSpecification, 'activations' | 'staleness' | 'base'>>

/**
 * Returns the activations' format and the staleness of a run in pipeline stages, also if it lacks these keys. Up to
 * release 0.7.0, runs had no `staleness`; the table of defaults gives new ones both keys.
 */
export const stageSettings = ({ activations, staleness, base }: Written) => ({
  // A few channels of a pretrained model are thousands of times larger than the rest, which int8 would round to zero.
  format: activations ?? (base ? 'float16' : 'int8'),
  staleness: staleness ?? (base ? 0 : 1),
})

import type { RunSpecification } from './schema.ts'

/** Whether a later round has started over, so that its model descends from no earlier one. */
export const startsOver = ({ origin }: RunSpecification): boolean => origin?.descent?.length === 0

/** Whether a run began with the untrained model, or with the weights that its user gave. */
export const isFirstOfItsModel = (specification: RunSpecification): boolean =>
  !specification.parent || startsOver(specification)

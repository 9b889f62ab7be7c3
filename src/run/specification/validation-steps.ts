import type { RunSpecification } from './schema.ts'

/** The default number of steps between two validations. A user's own loop often runs on a GPU, which steps faster. */
const DEFAULT_STEPS = { builtIn: 100, external: 1000 }

/** Returns the steps between two regular validations. Those that the user has set are fixed, and never skipped. */
export function validationSteps({ evaluation, model }: Pick<RunSpecification, 'evaluation' | 'model'>): {
  every: number
  isFixed: boolean
} {
  const { every = DEFAULT_STEPS[model.kind === 'external' ? 'external' : 'builtIn'] } = evaluation
  return { every, isFixed: evaluation.every !== undefined }
}

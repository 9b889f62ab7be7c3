import * as z from 'zod'
import type { GradientNorms } from '../../core/model/step-scaling.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import { type Clipping, clipping } from './clip.ts'
import { createOptimizer, type OptimizerConfig } from './registry.ts'

/**
 * The settings that turn a gradient into an update. They travel as one object from run.yaml to every replica and
 * expert, so a new one is declared here, and nothing has to pass it on.
 */
export interface UpdateSettings {
  optimizer: OptimizerConfig
  /** Largest Euclidean norm of the gradient; 0 disables clipping. */
  gradientClip: number
}

/** Their keys in run.yaml. */
export const UPDATE_KEYS = {
  optimizer: createOptimizer.settings
    .prefault({})
    .register(keyDocumentation, { description: 'The optimizer and its hyperparameters.' }),
  gradientClip: z.number().min(0).max(1_000_000).default(1).register(keyDocumentation, {
    description: 'Gradient clipping: the maximum L2 norm; 0 turns it off.',
    source: 'Brown et al. 2020, arXiv:2005.14165, appendix B',
  }),
} satisfies Record<keyof UpdateSettings, z.ZodType>

export function updateSettingsOf(run: UpdateSettings): UpdateSettings {
  const keys = Object.keys(UPDATE_KEYS) as (keyof UpdateSettings)[]
  return Object.fromEntries(keys.map(key => [key, run[key]])) as never
}

/**
 * Applies the settings to a step's gradient, before its optimizer reads it. Whole models, stages, slices and experts
 * all come here. Only replicas on a device do not: see `updateGraph` and `optimizerStep`.
 * @param summed the number of gradients of which `gradients` is the sum
 */
export function prepareGradient(
  gradients: Float32Array,
  settings: Omit<UpdateSettings, 'optimizer'>,
  { norms, summed = 1 }: { norms?: GradientNorms | undefined; summed?: number },
): Clipping {
  return clipping(gradients, settings.gradientClip * summed, norms)
}

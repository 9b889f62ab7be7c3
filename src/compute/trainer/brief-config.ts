import { createOptimizer, type OptimizerConfig } from '../optim/registry.ts'
import type { TrainerConfig } from './trainer-config.ts'

/** A trainer's configuration as a program writes it, without spelling out every setting of the optimizer. */
export type BriefConfig = Omit<TrainerConfig, 'optimizer'> & {
  /** What is left out has the default of run.yaml. */
  optimizer: Partial<OptimizerConfig> & Pick<OptimizerConfig, 'kind' | 'learningRate'>
}

export function withOptimizerDefaults(config: BriefConfig): TrainerConfig {
  const defaults = createOptimizer.settings.parse({ kind: config.optimizer.kind })
  const given = Object.entries(config.optimizer).filter(([, value]) => value !== undefined)
  return { ...config, optimizer: { ...defaults, ...Object.fromEntries(given) } }
}

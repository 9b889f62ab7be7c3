import type * as z from 'zod'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { oneOf } from '../../core/settings/configurable.ts'
import { adamw } from './adamw.ts'
import { muon } from './muon.ts'
import type { Optimizer } from './optimizer.ts'
import { sgd } from './sgd.ts'

/** All optimizers by their names in run.yaml. `engine/resident/update-expressions.ts` implements them for devices. */
export const createOptimizer = oneOf('kind', { muon, adamw, sgd }, 'muon')

export type OptimizerConfig = z.output<typeof createOptimizer.settings>

/** Returns the layouts of an optimizer's state vectors: see `Optimizer.state`. */
export function optimizerState(config: OptimizerConfig, layout: ParameterLayout): Optimizer['state'] {
  return createOptimizer(config)(layout, { orthogonalize: () => Promise.reject(new Error('There is no graph')) }).state
}

/** Returns whether one optimizer can continue with the state of the other. */
export const sharesState = (one: OptimizerConfig, other: OptimizerConfig): boolean =>
  one.kind === other.kind && hasMomentum(one) === hasMomentum(other)

const hasMomentum = (config: OptimizerConfig): boolean => config.kind !== 'sgd' || config.momentum > 0

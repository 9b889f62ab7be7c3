import * as z from 'zod'
import type { ParameterLayout } from '../../core/layout.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { TrainingGraph } from '../engine/engine.ts'
import type { Pooling } from './pooling.ts'

/** Where the default rate of a transformer comes from. */
export const BY_RULE = 'docs/reference/training.md; for a gpt or llama by the size of model and run'

/** The peak learning rate, a setting of every optimizer. */
export const learningRate = (standard: number, source: string) =>
  z.number().gt(0).max(100).default(standard).register(keyDocumentation, {
    description: 'Peak learning rate; the schedule scales it.',
    unit: 'per step',
    source,
  })

/** @param graph computes matrix products where the model runs, which only `muon` needs */
export type OptimizerFactory = (layout: ParameterLayout, graph: Pick<TrainingGraph, 'orthogonalize'>) => Optimizer

/**
 * Optimizers are pure functions on flat arrays. The caller owns their state, so a trainer can keep it in shared memory
 * and a checkpoint can store it by name. They compute in single precision, with the SIMD loops of assembly/loops.ts for
 * vectors of one arena and with TypeScript loops for others. Both give bit-identical results.
 */
export interface Optimizer {
  /** The state vectors by name, such as `moment1`. Each has a layout of its own: of all tensors, or of some. */
  readonly state: Readonly<Record<string, ParameterLayout>>
  /**
   * One update in place. Afterwards, `gradients` may hold anything.
   * @param state the state vectors, in the order of `state`
   * @param age number of updates since the state was zero, for bias correction
   * @param gradientScale factor of the gradients, which clips them without another pass. @default 1
   * @param pooling @default Adam's own second moment
   */
  update(
    parameters: Float32Array,
    gradients: Float32Array,
    state: readonly Float32Array[],
    learningRate: number,
    age: number,
    gradientScale?: number,
    pooling?: Pooling,
  ): void | Promise<void>
}

import * as z from 'zod'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { TrainingGraph } from '../engine/engine.ts'
import type { Pooling } from './pooling.ts'

/** The source that the documentation gives for a transformer's default learning rate. */
export const BY_RULE = 'docs/reference/training.md; for a gpt or llama by the size of model and run'

/** Declares the peak learning rate, a setting of every optimizer, with its default and that default's source. */
export const learningRate = (standard: number, source: string) =>
  z.number().gt(0).max(100).default(standard).register(keyDocumentation, {
    description: 'Peak learning rate; the schedule scales it.',
    unit: 'per step',
    source,
  })

/**
 * Creates an optimizer for a layout.
 * @param graph computes matrix products where the model runs, which only `muon` needs
 */
export type OptimizerFactory = (layout: ParameterLayout, graph: Pick<TrainingGraph, 'orthogonalize'>) => Optimizer

/**
 * Optimizers are pure functions on flat arrays. The caller owns their state, so a trainer can hold it in shared memory
 * and a checkpoint can store it by name. They compute in single precision, with the SIMD loops of assembly/loops.ts for
 * vectors of one arena and with TypeScript loops for others. Both give bit-identical results.
 */
export interface Optimizer {
  /** The layout of each state vector by name, such as `moment1`. A vector may cover all tensors, or only some. */
  readonly state: Readonly<Record<string, ParameterLayout>>
  /**
   * Applies one update in place. Afterwards, `gradients` may hold anything.
   * @param state the state vectors, in the order of `state`
   * @param age the number of updates since the state was zero, for bias correction
   * @param gradientScale a factor on the gradients, which clips them without another pass. @default 1
   * @param pooling how to estimate the second moment of several sites' pooled batch. @default Adam's own second moment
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

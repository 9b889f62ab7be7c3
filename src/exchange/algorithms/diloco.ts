import * as z from 'zod'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { groupAggregation, groupRule, requireWholeValues } from '../aggregation/group-aggregation.ts'
import { every } from '../averaging/due-shards.ts'
import { compareOuter } from '../averaging/outer-handover.ts'
import { type OuterRule, outerStep } from '../averaging/outer-step.ts'
import { barrierTimeout, synchronousAverager } from '../averaging/synchronous.ts'
import { codec } from '../compression/codecs.ts'
import { compressor, deltaFormat, fraction } from '../compression/compressor.ts'
import { meanOfChanges } from '../rounds/mean-of-changes.ts'
import { algorithm } from './algorithm.ts'

const DILOCO = 'Douillard et al. 2023, arXiv:2311.08105'

const options = settings(
  { description: 'Synchronous: local steps, then an outer Nesterov step on the mean update.', source: DILOCO },
  {
    every: every(50, 'Time between two outer steps.'),
    codec: codec('float32'),
    compressor: compressor(),
    fraction: fraction(),
    aggregation: groupAggregation(),
    outerLearningRate: z.number().gt(0).max(10).default(0.7).register(keyDocumentation, {
      description: 'Learning rate of the outer optimizer.',
      source: DILOCO,
    }),
    outerMomentum: z.number().min(0).lt(1).default(0.9).register(keyDocumentation, {
      description: 'Momentum of the outer optimizer; 0.5 or less with a compressor.',
      unit: 'per outer step',
      source: DILOCO,
    }),
    timeout: barrierTimeout(),
  },
).superRefine(requireWholeValues)

/**
 * DiLoCo (Douillard et al. 2023, arXiv:2311.08105): local steps, then an outer step of Nesterov's momentum on what the
 * mean of all peers moved since the last one. Delta = phi - mean theta; m <- mu m + Delta; phi <- phi - nu (Delta + mu
 * m); theta <- phi. Every peer holds phi and m; one that came late gets them from the others. Under a lossy codec or a
 * compressor only theta - phi travels, with error feedback. What a compressor leaves out then acts like momentum
 * already: SparseLoCo (Sarfi et al. 2025, arXiv:2508.15706) has mu = 0.
 */
export const diloco = algorithm(options, init => {
  const formatOf = deltaFormat(init)
  return components =>
    synchronousAverager(components, init, allocate => {
      const rule = groupRule(init.aggregation)
      const average = meanOfChanges(allocate, init.codec, formatOf, rule)
      const outer = outerStep(allocate, nesterov(init.outerLearningRate, init.outerMomentum), components.shards)
      return {
        begin(values) {
          average.begin(values)
          outer.begin(values)
        },
        async mix(group, values) {
          // A robust rule trusts no single member, so none may set another's state.
          const states = rule ? undefined : compareOuter(group, outer)
          const common = async (): Promise<Float32Array | undefined> =>
            (await states?.align()) ? outer.state.phi : undefined
          // Whether the mean rests on a model that all members share, or needs none. If not, the outer optimizer starts
          // anew.
          const hasReference = await average.mean(states?.group ?? group, values, common)
          // `align` hands the prevailing outer state to members that lack it. It acts once, even if `common` called it.
          await states?.align()
          if (hasReference) outer.step(values)
          else outer.restart(values)
          // The next changes count from the result of the outer step, not from the mean.
          average.take(values)
        },
        outer: {
          state: outer.state,
          resume(...saved) {
            outer.resume(...saved)
            average.begin(outer.state.phi)
          },
        },
        commit() {
          average.commit()
          outer.commit()
        },
      }
    })
})

/** Nesterov's momentum: Delta = phi - mean; v' = mu v + Delta; phi' = phi - nu (Delta + mu v'). */
function nesterov(learningRate: number, momentum: number): OuterRule {
  return ({ phi, velocity }, mean, next) => {
    for (let i = 0; i < mean.length; i++) {
      const delta = phi[i]! - mean[i]!
      const v = momentum * velocity[i]! + delta
      next.velocity[i] = v
      next.phi[i] = phi[i]! - learningRate * (delta + momentum * v)
    }
  }
}

import * as z from 'zod'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { neighbourClipping } from '../aggregation/neighbour-clipping.ts'
import { pairAggregation } from '../aggregation/partner-trust.ts'
import { every } from '../averaging/due-shards.ts'
import { type OuterRule, outerStep } from '../averaging/outer-step.ts'
import { barrierTimeout, synchronousAverager } from '../averaging/synchronous.ts'
import { codec } from '../compression/codecs.ts'
import { wireFormat } from '../compression/wire-format.ts'
import { mixWithNeighbours } from '../rounds/neighbour-mixing.ts'
import { createTopology } from '../topology/topologies.ts'
import { algorithm } from './algorithm.ts'

const NOLOCO = 'Kolehmainen et al. 2025, arXiv:2506.10911'

const options = settings(
  {
    description: 'Synchronous in random pairs: local steps, then a step of momentum towards the mean of the pair.',
    source: NOLOCO,
  },
  {
    every: every(50, 'Time between two outer steps.'),
    codec: codec('float32'),
    outerLearningRate: z.number().gt(0).lt(2).default(0.7).register(keyDocumentation, {
      description: 'Learning rate of the outer optimizer. Below 2 (1 - outerMomentum^2), else pairs drift apart.',
      source: NOLOCO,
    }),
    outerMomentum: z.number().min(0).lt(1).default(0.5).register(keyDocumentation, {
      description: 'Momentum of the outer optimizer.',
      unit: 'per outer step',
      source: NOLOCO,
    }),
    aggregation: pairAggregation(),
    timeout: barrierTimeout(),
  },
).superRefine(requireStable)

/**
 * NoLoCo (Kolehmainen et al. 2025, arXiv:2506.10911): local steps, then an outer step of momentum towards the mean of a random
 * pair, other pairs in every round. m <- alpha m + beta mean(Delta) + gamma (mean(phi) - phi), which for beta = gamma is
 * m <- alpha m + gamma (mean(theta) - phi); phi <- phi + m; theta <- phi. So theta alone is sent: P values a round, to one
 * peer. Where the number is odd, one is a pair by itself: it takes its outer step towards its own theta, so that all have made
 * as many, and the mean over all peers moves as if none had been left out.
 */
export const noloco = algorithm(options, ({ every, codec, aggregation, timeout, outerLearningRate, outerMomentum }) => {
  const format = wireFormat(codec)
  return components =>
    synchronousAverager(components, { every, timeout }, allocate => {
      const topology = createTopology('matching', { seed: components.run })
      const scratch = { own: allocate(), received: allocate() }
      const outer = outerStep(allocate, towardsMean(outerLearningRate, outerMomentum), components.shards)
      const clipped = neighbourClipping(allocate, aggregation)
      return {
        begin(values) {
          outer.begin(values)
          clipped.begin(values)
        },
        async mix(group, values) {
          // `clipped.counts` returns the factor, from 0 to 1, by which clipping reduces the partner's weight.
          await mixWithNeighbours(group, topology, values, scratch, format, clipped.counts)
          outer.step(values)
          clipped.begin(values, scratch.own)
        },
        commit: outer.commit,
        outer,
      }
    })
})

/**
 * The outer step towards a mean: v' = alpha v + gamma (mean - phi); phi' = phi + v'. Does not ask whether that is stable:
 * `requireStable`.
 */
export function towardsMean(learningRate: number, momentum: number): OuterRule {
  return ({ phi, velocity }, mean, next) => {
    for (let i = 0; i < mean.length; i++) {
      const v = momentum * velocity[i]! + learningRate * (mean[i]! - phi[i]!)
      next.velocity[i] = v
      next.phi[i] = phi[i]! + v
    }
  }
}

/**
 * Among many peers that average in random pairs, let d be the deviation of a peer's phi and v that of its velocity. A round makes
 * of the moments (E d^2, E d v, E v^2) a linear function of themselves, which has the eigenvalue 1 at gamma = 2 (1 - alpha^2):
 * the consensus distance shrinks below and grows beyond.
 */
function requireStable(
  { outerLearningRate, outerMomentum }: { outerLearningRate: number; outerMomentum: number },
  context: z.RefinementCtx,
): void {
  const limit = 2 * (1 - outerMomentum ** 2)
  if (outerLearningRate < limit) return
  const message = `below 2 (1 - outerMomentum^2) = ${Number(limit.toPrecision(3))}, else pairs drift apart`
  context.addIssue({ code: 'custom', path: ['outerLearningRate'], message, params: { value: outerLearningRate } })
}

import * as z from 'zod'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { SparseAverager } from '../sparse/sparse-averager.ts'
import { algorithm } from './algorithm.ts'

const options = settings(
  {
    description: 'Small asynchronous updates to one shared model, as dense as the links allow.',
    source: 'SparseLoCo, arXiv:2508.15706; Streaming DiLoCo, arXiv:2501.18512',
  },
  {
    every: z
      .union([z.literal('auto'), count(1_000_000)])
      .default('auto')
      .register(keyDocumentation, {
        description:
          'Time in which a site publishes every range of the model once. `auto`: 1 to 10, as link and processor allow.',
        unit: 'local steps',
      }),
    outerLearningRate: z
      .union([z.literal('auto'), z.number().min(0.01).max(100)])
      .default('auto')
      .register(keyDocumentation, {
        description:
          "Factor on the sites' mean change. `auto` follows the number of sites and their agreement, and damps leading directions.",
      }),
  },
)

/** The shared model is the start plus the sum of all published updates: docs/internals/decisions/sparse-updates.md. */
export const sparse = algorithm(options, init => components => new SparseAverager(components, init))

import { requireCombinable } from '../../core/combinations/conflicts.ts'
import type { SecretRandom } from '../../core/math/secret-random.ts'
import type { OpenData } from '../data/open-data.ts'
import type { Model } from '../models/model.ts'
import { poissonBatches } from '../privacy/poisson-batches.ts'
import { planPrivacy } from '../privacy/privacy-plan.ts'
import { unsuited } from '../privacy/privacy-settings.ts'
import type { Protection } from '../privacy/private-graph.ts'
import { meanBatch, stepsOf, stepTokens } from './assemble-trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

/**
 * Prepares a peer's data for differential privacy: returns it with Poisson-sampled batches, and with what protects its
 * gradients. Without privacy settings, the data is unchanged.
 * @throws MurmurError `USAGE` if the settings do not suit the run
 */
export function protectedData(
  data: OpenData,
  model: Model,
  config: TrainerConfig,
  random: SecretRandom,
): { data: OpenData; protection?: Protection } {
  const { privacy, compute } = config.own
  if (!privacy) return { data }
  requireCombinable({
    privacy: true,
    stages: config.division?.kind === 'stage',
    slices: config.division?.kind === 'slice',
    experts: config.own.experts !== undefined,
    mixed: compute.precision === 'mixed',
  })
  const { examples } = data
  if (!examples) throw unsuited('data whose examples can be drawn one by one')
  const length = { batch: meanBatch(config, data), steps: stepsOf(config, stepTokens(config, model, data)) }
  const plan = planPrivacy(privacy, { ...length, examples: examples.count, earlier: config.own.earlierPrivacy })
  const close = () => data.train.close()
  return {
    data: { ...data, train: poissonBatches({ examples, close }, plan.rate, random) },
    protection: { plan, random },
  }
}

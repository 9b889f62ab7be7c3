import { expertsOf } from '../../compute/models/registry.ts'
import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import { createRouter } from '../../compute/trainer/open-run.ts'
import { TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { MurmurError } from '../../core/errors.ts'
import { trainerConfig } from '../../run/model/trainer-settings.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/**
 * Opens the trainer pool that the peers of a simulated run share. For pinned experts, it also creates the router, as
 * the run's first peer would.
 */
export async function openPool(
  specification: RunSpecification,
  { peers, privacy, data }: { data?: string[] | undefined; peers: number; privacy?: PrivacyOptions | undefined },
): Promise<TrainerPool> {
  // Partition 0, and expert 0 below, only serve to open the pool. Each of its trainers names its own.
  const config = trainerConfig({ specification, partition: 0 }, { compute: { threads: 1 }, privacy, data })
  const experts = expertsOf(specification.model)
  if (experts === undefined) return await TrainerPool.open(config)
  if (peers < experts) {
    const message = `Expected at least ${experts} peers, as each hosts one of ${experts} experts, got ${peers}`
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message, details: { peers, experts } })
  }
  const router = await createRouter(config)
  return await TrainerPool.open({ ...config, own: { ...config.own, experts: { router, hosted: [0] } } })
}

import type { TensorSpec } from '../../core/layout.ts'
import { LINK_TIME, matrixOf, planSums, rankSetting } from '../../exchange/power-sgd/ranks.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/group-bounds.ts'
import { formatDuration } from '../format.ts'

/** The bytes of a message's header and of its answer. */
const HEADER_BYTES = 250

/** A run that takes this many times as long as its computing is called impractical. */
const IMPRACTICAL = 4

interface Sites {
  count: number
  /** The bandwidth in Mb/s. */
  bandwidth: number
  /** The latency in milliseconds, one way. */
  latency: number
}

/**
 * Estimates the bytes that a site sends, and the milliseconds that it waits, in one step of all-reduce with PowerSGD or
 * masks. It uses the plan that the sites would make.
 */
export function estimateSums(
  averaging: Parameters<typeof rankSetting>[0],
  { tensors, stepMs }: { tensors: readonly TensorSpec[]; stepMs: number },
  { count, bandwidth, latency }: Sites,
): { sent: number; ms: number } {
  const [vectors, rate] = [(2 * (count - 1)) / count, 125 * bandwidth]
  // The sums may take `LINK_TIME` times as long as a step's computing. `lightest` is the smallest site's share of the
  // total weight, and the sites are assumed to weigh the same.
  const budget = { rank: rankSetting(averaging), bytes: (LINK_TIME * stepMs * rate) / vectors, lightest: 1 / count }
  const { bytes, ranks } = planSums(tensors.filter(({ frozen }) => !frozen).map(matrixOf), budget)
  // A step takes one trip to open, and two for each sum.
  const trips = ranks.some(Boolean) ? 5 : 3
  const sent = vectors * bytes + trips * (count - 1) * HEADER_BYTES
  return { sent, ms: sent / rate + trips * latency }
}

/**
 * Returns why a run with secure aggregation is impractical, if it is.
 * @param step a step's milliseconds of computing, and of waiting for the network
 */
export function secureObstacle(step: { computeMs: number; waitMs: number }, { count }: Sites): string | undefined {
  if (count < LEAST_MEMBERS) return `secure aggregation needs ${LEAST_MEMBERS} sites, and ${count} would wait in vain`
  const { computeMs, waitMs } = step
  if (computeMs + waitMs <= IMPRACTICAL * computeMs) return undefined
  return `a step of ${formatDuration(computeMs)} waits ${formatDuration(waitMs)} for its sum. Use a --batch ${Math.ceil(waitMs / computeMs)} times as large with fewer steps, train fewer parameters, or get faster links`
}

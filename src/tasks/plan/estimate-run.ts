import { hasSiteExperts } from '../../compute/models/registry.ts'
import { ADAPTER_COPIES } from '../../compute/trainer/plan-base.ts'
import { traitsOf } from '../../core/combinations/algorithms.ts'
import type { TensorSpec } from '../../core/model/layout.ts'
import { LINK_TIME, matrixOf, planSums, rankSetting } from '../../exchange/power-sgd/ranks.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/group-bounds.ts'
import { pacedMs } from '../../exchange/sparse/link-pace.ts'
import { lingerMs } from '../../peer/member/ending.ts'
import { GENERATION, generationMs, scoredExamples, spareShares } from '../../peer/training/report/measuring-budget.ts'
import { SHORT_RUN } from '../../peer/training/report/validation.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { paceOf } from '../../run/specification/sites.ts'
import { validationSteps } from '../../run/specification/validation-steps.ts'
import { formatDuration } from '../format.ts'
import type { StepTimes } from './time-steps.ts'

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
  const vectors = (2 * (count - 1)) / count
  const rate = 125 * bandwidth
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

const VALUE_BYTES: Readonly<Record<string, number>> = { float32: 4, float16: 2, int8: 1, int4: 0.56 }

/**
 * The exchanges that a site begins in a run: `usual`, and at `least`, for which it waits. Sharing moments triples their
 * size, and they may use `linkShare` of the link.
 */
const PAIRWISE = { usual: 100, least: 10, withMoments: 3, linkShare: 0.5 }

/** Beside its bytes, an exchange takes the rest of a step, one-way trips, and some milliseconds of work. */
const EXCHANGE = { trips: 6, ms: 25 }

/** The bytes a parameter in the densest update, and the bounds of the time for sending the rest at the end. */
const SPARSE = { densest: 1 / 8, flushMs: [20_000, 120_000] } as const

export interface PlannedSites {
  count: number
  /** The speed of the slowest site, where this machine is 1. */
  speed: number
  /** The bandwidth in Mb/s. */
  bandwidth: number
  /** The latency in milliseconds, one way. */
  latency: number
}

/** What a run is expected to cost each site. Sizes are in bytes. */
export interface RunEstimate {
  steps: number
  ms: Record<'start' | 'steps' | 'validation' | 'network' | 'ending', number>
  memory: number
  disk: number
  /** The bytes that a site sends. It receives as many. */
  sent: number
  /** What a joiner fetches first. */
  download: { bytes: number; ms: number }
  /** Why a run with secure aggregation is impractical, if it is. */
  impractical?: string | undefined
}

/** Extrapolates a whole run's duration, memory, disk and traffic from a few timed steps, for `murmur plan`. */
export function estimateRun(run: RunSpecification, times: StepTimes, sites: PlannedSites): RunEstimate {
  const { batch, evaluation, time, tokens = 0 } = run
  const {
    parameters,
    description: { tokensPerStep, validationExamples, hasLongAnswers },
  } = times
  const stepMs = times.stepMs / sites.speed
  const batchMs = times.batchMs / sites.speed
  const { averaging, base: { bytes: baseBytes = 0 } = {} } = run
  const isSummed = averaging.algorithm === 'all-reduce' && traitsOf(averaging).sums && sites.count > 1
  const sums = isSummed ? estimateSums(averaging, { ...times, stepMs }, sites) : undefined
  const steps =
    run.steps ?? Math.ceil(time ? (1000 * time) / (stepMs + (sums?.ms ?? 0)) : tokens / (sites.count * tokensPerStep))
  const computeMs = steps * stepMs
  const measuringMs = (most: number): number =>
    batchMs * Math.ceil(Math.min(most, validationExamples ?? batch * evaluation.batches) / batch)
  const curveMs = measuringMs(batch * evaluation.batches)
  const examples = Math.min(
    scoredExamples(run, tokensPerStep, validationExamples),
    validationExamples ?? batch * evaluation.batches,
  )
  const reportMs = measuringMs(examples)
  const needs = { examples, waitMs: hasLongAnswers ? lingerMs({ specification: run }) : 0 }
  const { afterScores, inTraining } = spareShares(run, needs, { steps: computeMs, validation: curveMs })
  const { every, isFixed } = validationSteps(run)
  const regular = (steps - 1) / every
  const wanted = Math.max(regular, Math.min(1 / SHORT_RUN.share - 1, steps / SHORT_RUN.steps))
  const afforded = isFixed ? 0 : Math.floor(Math.min(wanted, (inTraining * computeMs) / curveMs))
  const validations = isFixed ? Math.floor(regular) : afforded
  const answersMs = Math.min(
    generationMs(computeMs, afterScores * computeMs - afforded * curveMs, needs.waitMs),
    GENERATION.ofScoring * reportMs,
  )
  const { sent, waitMs, endMs } = sums
    ? { sent: steps * sums.sent, waitMs: steps * sums.ms, endMs: 2 * curveMs }
    : traffic(run, { steps, computeMs, parameters, curveMs }, sites)
  const bytes = baseBytes + 4 * parameters
  const adapters = hasSiteExperts(run.model) ? 2 : 1
  return {
    steps,
    ms: {
      start: times.openMs / sites.speed + reportMs,
      steps: computeMs,
      // A run with a deadline spends these two within its time.
      validation: time ? 0 : validations * curveMs,
      network: time && !sums ? 0 : waitMs,
      ending: endMs + reportMs + answersMs,
    },
    memory: times.memory + 4 * ADAPTER_COPIES * parameters + (answersMs && baseBytes),
    // A checkpoint has two moments beside each value, and is written before an old one goes. Generation caches the base
    // in int8.
    disk: baseBytes * (answersMs ? 1.6 : 1) + 12 * parameters * adapters * (run.checkpoint.keep + 1),
    sent,
    ...('secure' in averaging &&
      averaging.secure && { impractical: secureObstacle({ computeMs: stepMs, waitMs: waitMs / steps }, sites) }),
    // All joiners share the founder's link.
    download: { bytes, ms: ((sites.count - 1) * bytes) / bytesPerMs(sites) },
  }
}

const bytesPerMs = ({ bandwidth }: PlannedSites): number => 125 * bandwidth

/**
 * Estimates the bytes that a site sends, its waits for the network, and the time of the ending. The algorithms for
 * research count as a ring all-reduce every `every` steps.
 */
function traffic(
  run: RunSpecification,
  { steps, computeMs, parameters, curveMs }: Record<'steps' | 'computeMs' | 'parameters' | 'curveMs', number>,
  sites: PlannedSites,
): { sent: number; waitMs: number; endMs: number } {
  const { averaging } = run
  const others = sites.count - 1
  const rate = bytesPerMs(sites)
  if (others === 0 || averaging.algorithm === 'none') return { sent: 0, waitMs: 0, endMs: 0 }
  if (averaging.algorithm === 'sparse') {
    const passBytes = SPARSE.densest * parameters
    const isPaced = averaging.every === 'auto' && paceOf(run, true).mode === 'paced'
    const ms = isPaced ? pacedMs({ values: parameters, steps, passBytes, computeMs }, rate / others) : computeMs
    const [least, most] = SPARSE.flushMs
    const endMs = Math.min((others * parameters) / rate, most, Math.max(least, ms / 10))
    return { sent: Math.min(others * steps * passBytes, rate * ms) + rate * endMs, waitMs: ms - computeMs, endMs }
  }
  const size = parameters * (VALUE_BYTES['codec' in averaging ? averaging.codec : 'int8'] ?? 4)
  const ring = (2 * others) / sites.count
  const finalMean = ring * 4 * parameters
  const endMs = curveMs + finalMean / rate
  if (averaging.algorithm !== 'pairwise' && averaging.every !== 'auto') {
    const rounds = averaging.algorithm === 'all-reduce' ? steps : steps / averaging.every
    return {
      sent: rounds * ring * size + finalMean,
      waitMs: rounds * ((ring * size) / rate + 2 * others * sites.latency),
      endMs,
    }
  }
  // A site answers as many exchanges as it begins.
  const both = 2 * PAIRWISE.withMoments * size
  const isAuto = averaging.every === 'auto'
  const wanted =
    averaging.every === 'auto' ? Math.min(steps, Math.max(PAIRWISE.usual, steps / 100)) : steps / averaging.every
  // A site is in one exchange at a time, so fast steps leave room for fewer.
  const bothMs = 2 * (computeMs / steps + EXCHANGE.trips * sites.latency + EXCHANGE.ms)
  const fitting = computeMs / Math.max(bothMs, both / (PAIRWISE.linkShare * rate))
  const rounds = Math.min(wanted, Math.max(isAuto ? PAIRWISE.least : 0, fitting))
  return {
    sent: rounds * both + finalMean,
    waitMs: Math.max(0, rounds * Math.max(bothMs, both / rate) - computeMs),
    endMs,
  }
}

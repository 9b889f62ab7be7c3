import type { CellRecord, CellSample } from '../cell-record.ts'
import { formatDuration, formatPercent } from '../figure/format.ts'
import { LOSS, reaches, type Score, scoreIn, type Target } from '../score.ts'
import { type Point, valueAt } from '../statistics/series.ts'

/** The differences between a real cell and its replay in the simulator. Relative, in [0, inf). */
export interface Fidelity {
  readonly arm: string
  readonly conditions: CellRecord['conditions']
  readonly seed: number
  /** Mean over the real samples of |simulated - real| / real, of the peers' mean loss at equal tokens and at equal time. */
  readonly lossByTokens: Difference
  readonly lossByTime: Difference
  /** Seconds until all tokens were trained on. */
  readonly duration: Pair
  /** Seconds until the peers' mean loss fell to the target; undefined without a target, or if neither reached it. */
  readonly toTarget: Pair | undefined
  /** Whether both curves and both times differ by at most the tolerance. */
  readonly within: boolean
}

interface Difference {
  /** The mean relative difference. NaN where the curves cannot be compared. */
  readonly relative: number
  /** The largest difference, in nats per token. */
  readonly largest: number
}

export interface Pair {
  /** The real cell's seconds, which are infinite if it never got there. */
  readonly real: number
  readonly simulated: number
  /** The relative difference, |simulated - real| / real. */
  readonly difference: number
}

/**
 * Compares the mean losses of the peers' local models. Leaves out the first sample, taken before training: it is the
 * same for both. `tolerance` is relative, and above 0.
 */
export function compareRecords(
  real: CellRecord,
  simulated: CellRecord,
  { tolerance, target, targetScore }: { tolerance: number } & Target,
): Fidelity {
  const lossByTokens = curveDifference(real, simulated, sample => sample.tokens)
  const lossByTime = curveDifference(real, simulated, sample => sample.time)
  const end = ({ samples }: CellRecord) => samples.at(-1)?.time ?? Number.POSITIVE_INFINITY
  const duration = pair(end(real), end(simulated))
  const reached =
    target === undefined
      ? undefined
      : pair(crossing(real, target, targetScore), crossing(simulated, target, targetScore))
  const toTarget =
    reached && (Number.isFinite(reached.real) || Number.isFinite(reached.simulated)) ? reached : undefined
  const differences = [lossByTokens.relative, lossByTime.relative, duration.difference, toTarget?.difference ?? 0]
  return {
    arm: real.arm,
    conditions: real.conditions,
    seed: real.seed,
    lossByTokens,
    lossByTime,
    duration,
    toTarget,
    within: differences.every(difference => difference <= tolerance), // NaN is not
  }
}

function curveDifference(real: CellRecord, simulated: CellRecord, axis: (sample: CellSample) => number): Difference {
  const curve = curveOf(simulated, axis)
  const differences = real.samples.slice(1).flatMap(sample => {
    const value = valueAt(curve, axis(sample))
    return value === undefined ? [] : [{ value, loss: sample.lossOfPeersMean }]
  })
  const sum = differences.reduce((total, { value, loss }) => total + Math.abs(value - loss) / loss, 0)
  return {
    relative: sum / differences.length,
    largest: differences.reduce((most, { value, loss }) => Math.max(most, Math.abs(value - loss)), 0),
  }
}

function curveOf({ samples }: CellRecord, axis: (sample: CellSample) => number): Point[] {
  return samples.map(sample => ({ x: axis(sample), y: sample.lossOfPeersMean }))
}

/** Returns when a curve first reaches the target, interpolating linearly between samples. */
function crossing(record: CellRecord, target: number, metric: Score | undefined): number {
  const points = record.samples.map(sample => ({
    x: sample.time,
    y: metric ? scoreIn(sample, metric) : sample.lossOfPeersMean,
  }))
  const next = points.findIndex(({ y }) => reaches(y, target, metric ?? LOSS))
  const after = points[next]
  if (!after) return Number.POSITIVE_INFINITY
  const before = points[next - 1]
  if (!before) return after.x
  return before.x + ((after.x - before.x) * (before.y - target)) / (before.y - after.y)
}

function pair(real: number, simulated: number): Pair {
  return { real, simulated, difference: real === simulated ? 0 : Math.abs(simulated - real) / real }
}

/** Sums up all comparisons in a sentence. */
export function answerFidelity(fidelity: readonly Fidelity[], tolerance: number): string {
  const limit = formatPercent(tolerance)
  const alike = fidelity.filter(({ within }) => within).length
  if (fidelity.length === 0) return 'No cell finished, so there is nothing to compare.'
  const cells = alike === fidelity.length ? `all ${alike} cells` : `${alike} of ${fidelity.length} cells`
  return `Simulated losses and times are within ${limit} of the real ones in ${cells}.`
}

/** The comparison in a sentence. */
export function describeFidelity(fidelity: Fidelity, tolerance: number): string {
  const { arm, seed, lossByTokens, lossByTime, duration, toTarget, within } = fidelity
  return [
    `${arm}, seed ${seed}: simulated and real are ${within ? '' : 'not '}within ${formatPercent(tolerance)}`,
    `loss at equal tokens differs by ${formatPercent(lossByTokens.relative)}, at equal time by ${formatPercent(lossByTime.relative)}`,
    `time for all tokens ${describePair(duration)}`,
    ...(toTarget ? [`time to the target ${describePair(toTarget)}`] : []),
  ].join('; ')
}

/** Real against simulated seconds. */
export function describePair({ real, simulated, difference }: Pair): string {
  const seconds = (value: number) => (Number.isFinite(value) ? formatDuration(value) : 'never')
  const apart = Number.isFinite(difference) ? formatPercent(difference) : 'not comparable'
  return `${seconds(real)} / ${seconds(simulated)} (${apart})`
}

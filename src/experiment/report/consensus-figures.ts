import { formatCount, formatScientific } from '../figure/format.ts'
import type { LineChart } from '../figure/line-chart.ts'
import type { GroupResult } from './analysis.ts'
import { CONSENSUS } from './consensus.ts'
import { curveOf, meanCurve } from './mean-curve.ts'

/**
 * The axis's floor is low enough to show the slope beyond consensus, and above the rounding errors of exact averaging.
 */
const FLOOR = CONSENSUS / 1000

/** Remaining share of the consensus distance after each round, on a logarithmic axis. Undefined if there is nothing to draw. */
export function mixingFigure({ arms }: GroupResult): LineChart | undefined {
  const lines = arms.flatMap(({ name: label, index, complete }) => {
    const curves = [...complete.values()].map(cell =>
      curveOf(
        cell,
        sample => sample.time,
        sample => Math.max(sample.relativeConsensusDistance, Number.MIN_VALUE),
      ),
    )
    const points = meanCurve(curves)
    return points.length > 0 ? [{ label, index, points }] : []
  })
  if (lines.length === 0) return undefined
  const points = lines.flatMap(line => line.points)
  const hasSpread = points.some(point => point.low < point.high)
  return {
    title: 'Consensus distance',
    x: { label: 'rounds', kind: 'linear', domain: [0, Math.max(...points.map(point => point.x))], format: formatCount },
    y: {
      label: 'Ξ/Ξ₀, Ξ = mean of ‖xᵢ − x̄‖² over peers (logarithmic)',
      kind: 'log',
      domain: [
        Math.max(FLOOR, Math.min(...points.map(point => point.low))),
        Math.max(...points.map(point => point.high)),
      ],
      format: formatScientific,
    },
    lines,
    rules: [{ y: CONSENSUS, label: 'consensus' }],
    notes: [
      hasSpread ? 'Line: mean over seeds. Bars: from the lowest to the highest seed.' : 'Line: one seed.',
      points.some(point => point.low < FLOOR) ? `Values below ${formatScientific(FLOOR)} are cut off.` : '',
    ].filter(note => note !== ''),
  }
}

import { capitalized, count, duration, percent, quantity } from '../../../browser/format.ts'
import type { CurveName } from '../../api/curves.ts'
import type { PlotInit } from './drawing.ts'

/** The curves of a swarm beside its losses, for one run and for several. */
export const swarmPlots = (unit: string, isSample = false): (PlotInit & { curve: CurveName })[] => [
  { curve: 'tokensPerSecond', title: capitalized(`${unit}s/s`), format: count, zeroBased: true },
  { curve: 'consensusDistance', title: 'Consensus distance', format: quantity, zeroBased: true },
  { curve: 'exchangeSuccess', title: 'Recent success', format: percent, range: [0, 1.04] },
  { curve: 'roundTripMs', title: 'Round trip', format: duration, zeroBased: true },
  {
    curve: 'bytesPerToken',
    title: `${isSample ? 'Sampled bytes' : 'Bytes'} per ${unit}`,
    format: quantity,
    zeroBased: true,
  },
  { curve: 'trainingShare', title: 'Time training', format: percent, range: [0, 1.04] },
]

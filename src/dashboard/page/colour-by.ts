import { loss, quantity } from '../../browser/format.ts'
import type { PeerState } from '../api/state.ts'
import type { Range } from './graph/scales.ts'

/** What a node's colour shows: whether the peer is well, or a measure. */
export type ColourBy = 'state' | MeasureName

type MeasureName = 'loss' | 'staleness' | 'consensusDistance'

interface Measure {
  readonly unit: string
  readonly range: Range
  value(peer: PeerState): number | null
  format(value: number | null): string
}

export const measures: Readonly<Record<MeasureName, Measure>> = {
  // Batches alone make the losses of equal models differ by a tenth of a nat.
  loss: { unit: 'training loss', range: { least: 0.5 }, value: peer => peer.loss, format: loss },
  staleness: { unit: 'steps', range: { from: 0, least: 10 }, value: peer => peer.staleness, format: quantity },
  consensusDistance: {
    unit: 'RMS per parameter',
    range: { from: 0, least: 0 },
    value: peer => peer.consensusDistance,
    format: quantity,
  },
}

export function isColourBy(text: string): text is ColourBy {
  return text === 'state' || Object.hasOwn(measures, text)
}

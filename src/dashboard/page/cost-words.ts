import { NONE, quantity } from '../../browser/format.ts'
import type { PeerState } from '../api/state.ts'

export function cpuPerToken(cost: PeerState['cost']): string {
  return cost?.cpuSecondsPerToken ? `${quantity(1000 * cost.cpuSecondsPerToken)} ms` : NONE
}

/** Describes the energy per token, as in "3.6 mJ estimated". */
export function energyPerToken(cost: PeerState['cost']): string | undefined {
  const { joulesPerToken, estimated } = cost?.energy ?? {}
  return joulesPerToken ? `${scaled(joulesPerToken, 'J')} ${estimated ? 'estimated' : 'measured'}` : undefined
}

function scaled(value: number, unit: string): string {
  if (value < 1e-3) return `${quantity(value * 1e6)} µ${unit}`
  return value < 1 ? `${quantity(value * 1e3)} m${unit}` : `${quantity(value)} ${unit}`
}

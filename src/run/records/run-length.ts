import { splitIndexOf } from '../../core/model/shard-layout.ts'
import type { PeerSummary } from './summary.ts'

/**
 * The length of a run, in local steps of each peer or in tokens of all together. It has neither if the specification is
 * unknown.
 */
export interface RunLength {
  readonly steps?: number | undefined
  readonly tokens?: number | undefined
}

/**
 * Whether a peer hosts a later stage or slice, and so trains only on others' text. It takes as many steps as they need.
 */
export function servesOthers({ shards }: Pick<PeerSummary, 'shards'>): boolean {
  return shards.some(shard => (splitIndexOf(shard) ?? 0) > 0)
}

/** Returns the run's length as it applies to one of its peers. */
export function lengthFor(peer: Pick<PeerSummary, 'shards' | 'progress'>, length: RunLength): RunLength {
  if (servesOthers(peer)) return {}
  return peer.progress?.steps === undefined ? length : { steps: peer.progress.steps }
}

/** Returns the share of the run that is done, in [0, 1], as far as this peer knows; undefined before its first step. */
export function shareDone(peer: PeerSummary, length: RunLength): number | undefined {
  const { step, lastStep } = peer
  const { steps, tokens } = lengthFor(peer, length)
  if (steps !== undefined && step > 0) return Math.min(1, step / steps)
  const { swarmTokens } = lastStep ?? {}
  return tokens === undefined || swarmTokens === undefined ? peer.progress?.done : Math.min(1, swarmTokens / tokens)
}

/**
 * Estimates the milliseconds until the run is over at the pace of the last half minute; undefined before the first
 * steps.
 */
export function millisecondsLeft(peer: PeerSummary, length: RunLength): number | undefined {
  const { pace, step } = peer
  if (peer.progress?.millisecondsLeft !== undefined) return peer.progress.millisecondsLeft
  const { steps, tokens } = lengthFor(peer, length)
  if (!pace.marks || pace.recentWallMs === undefined) return undefined
  const [before, , latest] = pace.marks
  const ms = latest.time - before.time
  if (steps !== undefined) {
    const made = latest.step - before.step
    return Math.max(0, steps - step) * (made > 0 ? ms / made : pace.recentWallMs)
  }
  const made = latest.swarmTokens - before.swarmTokens
  return tokens === undefined || made <= 0 ? undefined : (Math.max(0, tokens - latest.swarmTokens) * ms) / made
}

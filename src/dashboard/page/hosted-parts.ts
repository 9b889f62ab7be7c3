import type { PeerState } from '../api/state.ts'
import { apart, partOf } from './graph/marks.ts'
import { momentOf, type SwarmModel } from './swarm-model.ts'

/** A stage, slice or expert of the model. */
export interface HostedPart {
  readonly name: string
  /** What the part lacks, such as "no copy"; empty if nothing, as far as the records tell. */
  readonly lack: string
}

const MOST_PARTS = 256
const MOST_NAMED = 4

const partsIn = (shards: readonly string[]): string[] => (partOf(shards) ? [shards[0]!] : apart(shards).experts)

/**
 * Names a peer's parts, as in "stage-1", "expert-0, 2" or "12 experts". The text is empty if the model is not split.
 */
export function partsText({ shards }: Pick<PeerState, 'shards'>): string {
  const names = partsIn(shards)
  return names.length > MOST_NAMED ? `${names.length} experts` : names.join().replaceAll(',expert-', ', ')
}

/** Returns what a peer's parts lack. If several lack something, the first one counts. */
export const lackOf = ({ shards }: Pick<PeerState, 'shards'>, parts: readonly HostedPart[]): string =>
  parts.find(({ name, lack }) => lack && shards.includes(name))?.lack ?? ''

/** Lists the model's parts in their order, including those that no peer has hosted yet. */
export function hostedParts(model: SwarmModel): HostedPart[] {
  const peers = [...model.peers.values()]
  const seen = peers.flatMap(({ shards }) => partsIn(shards))
  if (seen.length === 0) return []
  const { finalStep } = momentOf(model)
  const goesOn = peers.some(({ presence, state }) => presence === 'live' && state === 'training')
  const present = peers.filter(({ presence, state, step, updates }) =>
    presence === 'left'
      ? !goesOn || (step >= finalStep && updates === undefined)
      : presence === 'live' && state !== 'paused',
  )
  // Sampled heartbeats leave out a long list of shards.
  const knowsHosts = present.every(({ state, shards }) => state !== 'training' || partsIn(shards).length > 0)
  const told = peers.flatMap(({ shardCopies = [] }) => shardCopies).sort((a, b) => a.time - b.time)
  const holders = new Map(told.map(({ shard, holder }) => [shard, holder]))
  const lack = (name: string): string => {
    const hosts = present.filter(({ shards }) => shards.includes(name))
    const holder = present.find(({ id }) => id === holders.get(name))
    const isUncopied = holders.has(name) && !holder
    if (hosts.length === 0 && knowsHosts)
      return `no host${holder ? `, copy at ${holder.name}` : isUncopied ? ', no copy' : ''}`
    return isUncopied && hosts.length === 1 && hosts[0]!.state === 'training' ? 'no copy' : ''
  }
  return [...new Set([...plannedParts(model), ...seen])]
    .slice(0, MOST_PARTS)
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map(name => ({ name, lack: lack(name) }))
}

function plannedParts({ run }: SwarmModel): string[] {
  const { stages, slices, model } = run?.specification ?? {}
  const counts = { stage: stages, slice: slices, expert: (model as { experts?: unknown } | undefined)?.experts }
  return Object.entries(counts).flatMap(([kind, count]) =>
    Array.from({ length: Math.min(MOST_PARTS, Number(count) || 0) }, (_, index) => `${kind}-${index}`),
  )
}

import type { PeerState } from '../api/state.ts'
import { leftAtEnd } from './figures.ts'
import { apart, splitShardOf } from './graph/marks.ts'
import { momentOf, type SwarmModel } from './swarm-model.ts'

/** A stage, slice or expert of the model. */
export interface HostedShard {
  readonly name: string
  /** What the shard lacks, such as "no copy"; empty if nothing, as far as the records tell. */
  readonly lack: string
}

const MOST_SHARDS = 256
const MOST_NAMED = 4

const splitShardsIn = (shards: readonly string[]): string[] =>
  splitShardOf(shards) ? [shards[0]!] : apart(shards).experts

/**
 * Names a peer's shards, as in "stage-1", "expert-0, 2" or "12 experts". The text is empty if the model is not split.
 */
export function shardsText({ shards }: Pick<PeerState, 'shards'>): string {
  const names = splitShardsIn(shards)
  return names.length > MOST_NAMED ? `${names.length} experts` : names.join().replaceAll(',expert-', ', ')
}

/** Returns what a peer's shards lack. If several lack something, the first one counts. */
export const lackOf = ({ shards }: Pick<PeerState, 'shards'>, parts: readonly HostedShard[]): string =>
  parts.find(({ name, lack }) => lack && shards.includes(name))?.lack ?? ''

/** Lists the model's shards in their order, including those that no peer has hosted yet. */
export function hostedShards(model: SwarmModel): HostedShard[] {
  const peers = [...model.peers.values()]
  const seen = peers.flatMap(({ shards }) => splitShardsIn(shards))
  if (seen.length === 0) return []
  const { finalStep } = momentOf(model)
  const goesOn = peers.some(({ presence, state }) => presence === 'live' && state === 'training')
  const present = peers.filter(({ presence, state, step, hasFinished, updates }) =>
    presence === 'left'
      ? !goesOn || (leftAtEnd({ step, hasFinished }, finalStep) && updates === undefined)
      : presence === 'live' && state !== 'paused',
  )
  // Sampled heartbeats leave out a long list of shards.
  const knowsHosts = present.every(({ state, shards }) => state !== 'training' || splitShardsIn(shards).length > 0)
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
  return [...new Set([...plannedShards(model), ...seen])]
    .slice(0, MOST_SHARDS)
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map(name => ({ name, lack: lack(name) }))
}

function plannedShards({ run }: SwarmModel): string[] {
  const { stages, slices, model } = run?.specification ?? {}
  const counts = { stage: stages, slice: slices, expert: (model as { experts?: unknown } | undefined)?.experts }
  return Object.entries(counts).flatMap(([kind, count]) =>
    Array.from({ length: Math.min(MOST_SHARDS, Number(count) || 0) }, (_, index) => `${kind}-${index}`),
  )
}

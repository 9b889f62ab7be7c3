// Every name that a release had and that was replaced since. Old shapes of library arguments are in ../deprecated-api.ts.

/** The package's former name. Model files import it, and a run pins their hash, so they cannot be edited. */
export const FORMER_PACKAGE = 'murmuration'

export const REMOVED_BACKEND = {
  name: 'wasm',
  replacement: 'cpu',
  notice: (used: string): string => `The wasm backend was removed; ${used} is used instead`,
} as const

export type RemovedBackend = typeof REMOVED_BACKEND.name

/** Maps a metric's current name to its former one, which is still served beside it. */
export const FORMER_METRICS: Readonly<Record<string, string>> = {
  murmur_peer_consensus_distance: 'murmur_peer_disagreement',
  murmur_peer_last_seen_timestamp_seconds: 'murmur_peer_heard_timestamp_seconds',
}

/**
 * The renamed fields of `status --json` and the dashboard's API. `beside` is a field that distinguishes the affected
 * objects from others that have a field with today's name.
 */
const FORMER_FIELDS = [
  { former: 'heardAt', today: 'lastSeenAt', beside: 'presence' },
  { former: 'disagreement', today: 'consensusDistance', beside: 'presence' },
  { former: 'disagreement', today: 'consensusDistance', beside: 'initiatedByA' },
  { former: 'disagreement', today: 'consensusDistance', beside: 'outcome' },
  { former: 'begunByA', today: 'initiatedByA', beside: 'a' },
  { former: 'silent', today: 'lost', beside: 'live' },
  { former: 'departed', today: 'left', beside: 'live' },
  { former: 'silentAfterMs', today: 'lostAfterMs', beside: 'thresholds' },
  { former: 'disagreementGrowth', today: 'consensusDistanceGrowth', beside: 'consensusDistanceGrowth' },
] as const

type FormerFields<T> = {
  [F in (typeof FORMER_FIELDS)[number] as F['today'] | F['beside'] extends keyof T
    ? F['former']
    : never]: T[F['today'] & keyof T]
}

export type WithFormerFields<T> = T extends readonly (infer Item)[]
  ? readonly WithFormerFields<Item>[]
  : T extends object
    ? string extends keyof T
      ? T
      : { [K in keyof T]: WithFormerFields<T[K]> } & FormerFields<T>
    : T

/** A copy of JSON data with the former names beside today's. */
export function withFormerFields<T>(value: T): WithFormerFields<T>
export function withFormerFields(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(withFormerFields)
  const copy: Record<string, unknown> = { ...value }
  for (const key of Object.keys(copy)) copy[key] = withFormerFields(copy[key])
  for (const { former, today, beside } of FORMER_FIELDS) if (today in copy && beside in copy) copy[former] = copy[today]
  return copy
}

export interface Grouped {
  /** @deprecated Use `part`. Tensors are ordered by this number, and those with the same one share a shard. */
  group?: number
}

/** Turns the `group` numbers of a model file's parameters into parts, in the order that its checkpoints have. */
export function groupsAsParts<T extends Grouped & { part?: string }>(parameters: readonly T[]): readonly T[] {
  const isFormer = parameters.some(each => each?.group !== undefined) && !parameters.some(each => each?.part)
  if (!isFormer) return parameters
  return parameters
    .map((parameter, index) => ({ ...parameter, group: parameter?.group ?? index }))
    .toSorted((a, b) => a.group - b.group)
    .map(parameter => ({ ...parameter, part: `parameters-${parameter.group}` }))
}

import type { PeerStatus } from './picture.ts'

/** Everything that a node's looks depend on. */
export interface Look {
  /** The colour level: 0 to LEVELS - 1, UNKNOWN, or STATE. */
  readonly level: number
  /** The ring's segments, as `ringOf` writes them. */
  readonly ring: string
  /** The satellites' places, as `orbitOf` writes them. */
  readonly orbit: string
  /** The letter inside the node, if any. */
  readonly mark: string
  readonly status: PeerStatus
}

/** What stands in a node that is not simply well: colour alone does not tell. */
export const statusMarks: Readonly<Partial<Record<PeerStatus, string>>> = {
  warning: '!',
  critical: '!',
  lost: '×',
  finished: '✓',
}

/** Letters that tell the backends apart inside a node, where there are several. */
const letters: Readonly<Record<string, string>> = {
  cpu: 'C',
  webgpu: 'G',
  cuda: 'N',
  tensorflow: 'T',
  javascript: 'J',
}

/** The mark of a backend; none where it is not known. `onnx-cpu` and `cpu` are one. */
export function backendMark(backend: string): string {
  const name = backend.toLowerCase().replace(/^(onnx|tfjs)-/, '')
  return letters[name] ?? name.slice(0, 1).toUpperCase()
}

/** The shards that are experts of a model, such as `expert-2`, apart from the others. */
export function apart(shards: readonly string[]): { experts: string[]; others: string[] } {
  const isExpert = (shard: string) => /^expert-\d+$/.test(shard)
  return { experts: shards.filter(isExpert), others: shards.filter(shard => !isExpert(shard)) }
}

/** Returns the stage or slice of the model that a peer hosts, such as `stage-1`; undefined if the model is not cut. */
export function splitShardOf([first = '']: readonly string[]): { kind: string; index: number } | undefined {
  const [, kind, index] = /^(stage|slice)-(\d+)$/.exec(first) ?? []
  return kind === undefined ? undefined : { kind, index: Number(index) }
}

/** Most places on an orbit; with more experts than that neighbours share one. */
const MAX_PLACES = 32

/**
 * Returns which places around a node have a satellite, one for each expert that it hosts, as a string of `1` and `0`.
 * It is empty without any.
 */
export function orbitOf(hosted: readonly string[], all: readonly string[]): string {
  const numbers = (shards: readonly string[]) =>
    apart(shards).experts.map(name => Number(name.slice(name.indexOf('-') + 1)))
  const count = Math.max(-1, ...numbers(all)) + 1
  const places = Math.min(count, MAX_PLACES)
  const taken = new Set(numbers(hosted).map(number => Math.floor((number * places) / count)))
  return Array.from({ length: places }, (_, place) => (taken.has(place) ? '1' : '0')).join('')
}

/** Most segments of a ring; more shards than that share segments. */
const MAX_SEGMENTS = 16

/** Returns which segments of the ring are hosted, as a string of `1` and `0`; a single `1` where all are. */
export function ringOf(hosted: readonly string[], all: readonly string[]): string {
  if (all.length === 0) return hosted.length > 0 ? '1' : '0'
  const mine = new Set(hosted)
  const segments = Math.min(all.length, MAX_SEGMENTS)
  let ring = ''
  for (let s = 0; s < segments; s++) {
    const from = Math.floor((s * all.length) / segments)
    const to = Math.floor(((s + 1) * all.length) / segments)
    ring += all.slice(from, to).every(shard => mine.has(shard)) ? '1' : '0'
  }
  if (!ring.includes('0')) return '1'
  return ring.includes('1') ? ring : '0'
}

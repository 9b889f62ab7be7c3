import type { AlertThresholds } from './alert.ts'

/**
 * The shapes of `/api/...`, which the page, `murmur status` and scripts read (docs/reference/dashboard-api.md). Every time
 * is in milliseconds since the Unix epoch; what is unknown is null, and so is a number that is not finite.
 */

/** `GET /api/run`: the run shown. */
export interface RunInfo {
  /** The version of murmur that serves this. */
  version: string
  /** `live`: more records may come. `replay`: the run is over. */
  mode: 'live' | 'replay'
  /** The run's name, or else where its records lie. */
  title: string
  /** The run's id; null while it is unknown. */
  run: string | null
  /** The specification with all defaults, as in run.yaml; null while it is unknown. */
  specification: Readonly<Record<string, unknown>> | null
  /**
   * Where this peer's model answers while it trains, with a page to chat; null where it does not. The host `localhost` stands for the
   * machine that serves the dashboard.
   */
  chat: string | null
  /** Whether browsers can join the swarm: `/api/join` has the link. */
  joinable: boolean
  /** Present if the peers with records joined through one bootstrap node of their machine, as in `murmur demo`. */
  hasBootstrapNode?: true
  sources: readonly SourceInfo[]
  /** Earliest and latest moment available; null before the first event. History in memory is bounded, so `from` may increase. */
  from: number | null
  to: number | null
  /** When a peer last finished a step. */
  lastActive: number | null
  /**
   * Share of the records that was read so far, in [0, 1]. Below 1 totals and counts cover the newest records only, and
   * curves, exchanges and moments of the past are still incomplete.
   */
  indexed: number
  /** A number that changes whenever another record has been read. */
  revision: number
  /** The command that shows this run again. Only a dashboard that ends with the command that trains has one. */
  reopen?: string
  /** Milliseconds without a message after which a peer of unknown pace counts as lost. */
  lostAfterMs: number
  thresholds: AlertThresholds
  /** The table that `murmur report` prints, as plain text; absent until a peer has finished. */
  result?: TextTable
  /** The distribution of the sites' scores, if there are more than 17. `result` then has the sites that stand out. */
  resultDistribution?: TextTable
  /** The training rounds and members that `murmur status` prints; only for a run directory that has some. */
  rounds?: TextTable
}

export interface TextTable {
  titles: readonly string[]
  rows: readonly (readonly string[])[]
  notes: readonly string[]
}

export interface SourceInfo {
  /** `events`: a file of recorded events. `status`: the mesh's status topic. `local`: processes of this command. */
  kind: 'events' | 'status' | 'local'
  /** A path below the directory, or an address. */
  name: string
  /** `connecting`: nothing received yet; `failed`: see `problem`. */
  state: 'connecting' | 'reading' | 'following' | 'ended' | 'failed'
  problem: string | null
  /** Lines passed over because they were no valid event. */
  damaged: number
}

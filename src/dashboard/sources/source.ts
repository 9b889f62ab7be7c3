import type { RunReport } from '../../core/events/run-report.ts'
import type { SourceInfo, TextTable } from '../api/run.ts'
import type { Swarm } from '../timeline/swarm-record.ts'
import type { Timeline } from '../timeline/timeline.ts'
import type { ShownSpecification } from './shown-specification.ts'

/** Where the dashboard gets a swarm's observations. */
export interface Source {
  /** The stored report, where events hold only some of its sites. */
  readonly report?: RunReport | undefined
  /** What the result says about training alone, in sentences. Only the demo has a lone peer to compare with. */
  readonly comparison?: string | undefined
  /** Whether all peers with records joined through one bootstrap node of their machine, as in the demo. */
  readonly hasBootstrapNode?: boolean
  readonly timeline: Timeline<unknown>
  /** Share of the records that the timeline holds, in [0, 1]. */
  readonly indexed: number
  /** The state from the newest records alone, until all are read. */
  readonly provisional: Provisional | undefined
  /** Whether more is to come. */
  readonly live: boolean
  /** Whether nothing more is to come, though some peers never left: they vanished. */
  readonly abandoned: boolean
  readonly run: string | undefined
  readonly specification: ShownSpecification | undefined
  /** See `RunInfo`. */
  readonly chat?: string
  /** The training rounds, as in `RunInfo`. Whoever knows the run's directory sets them. */
  rounds?: TextTable | undefined
  /** See `RunInfo`. */
  readonly reopen?: string | undefined
  /** See `JoinLink`. */
  readonly joinUrl?: string
  /** The title to show if the run has no name. */
  readonly title: string
  nameOf(peer: string): string
  sources(): SourceInfo[]
  /** Starts reading; resolves when a first state is available, and continues until `stop`. @throws MurmurError */
  start(signal: AbortSignal): Promise<void>
  /** Stops reading. Calling it again does nothing. */
  stop(): Promise<void>
}

export interface Provisional {
  swarm: Swarm
  from: number
  to: number
  lastActive: number | undefined
}

import type { DataUnit } from '../../core/events/data-unit.ts'
import type { Curves } from './curves.ts'

/** `GET /api/runs`: all runs recorded in a directory, the newest first. */
export interface RunList {
  /** The directory, as it was named on the command line. */
  directory: string
  runs: readonly RunSummary[]
}

/**
 * `live`: its peers write. `finished`: it came to its end. `interrupted`: it ended before: stopped, killed or failed.
 */
export type RunState = 'live' | 'finished' | 'interrupted'

/** One run in a line of the list, from the first and the last lines of its records. */
export interface RunSummary {
  /** The run's folder below the directory, which names it in addresses. */
  id: string
  /** The run's id; null while no record names it. */
  run: string | null
  /** The name in the run's specification. */
  name: string | null
  state: RunState
  /** First and latest event of any peer. */
  from: number
  to: number
  /** Peers that the records name, whether they recorded here or on another machine. */
  peers: number
  /** Most local steps that a peer finished. */
  step: number
  totalSteps: number | null
  /** Share of the run that is done, in [0, 1]; null if its length is unknown. */
  done: number | null
  /** The tokens that the peers which recorded here have trained on. */
  tokens: number
  /** What `tokens` counts. */
  unit: DataUnit
  /** Mean of the peers' latest evaluations, nats per token. */
  validationLoss: number | null
  /** The run that this one continues, if any: its folder, or its run id if it is not in this directory. */
  parent: string | null
}

/** `GET /api/runs/record?run=<id>`: what a comparison needs of one run. */
export interface RunRecord {
  summary: RunSummary
  /** The specification as it stands in the run's run.yaml; null where there is none. */
  specification: Readonly<Record<string, unknown>> | null
  /** The swarm's curves, without those of single peers. */
  curves: Curves
}

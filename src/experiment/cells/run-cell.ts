import { createTopology } from '../../exchange/topology/topologies.ts'
import type { CellSample } from '../cell-record.ts'
import type { Target } from '../score.ts'
import type { Scenario, SimulateInit } from '../simulation/scenario.ts'
import type { Settings } from '../specification/experiment.ts'
import { runMixingCell } from './mixing-cell.ts'
import { type CellOutcome, failedOutcome } from './outcome.ts'

/** Computes cells, one at a time: in a thread in virtual time, or with real processes. */
export interface CellRunner {
  /** Computes one cell. @throws MurmurError if the cell cannot be run; the signal's reason */
  run(settings: Settings, cell: CellInit, init: CellRunInit): Promise<{ outcome: CellOutcome; wallSeconds: number }>
  /** Waits until the cell under way has stopped. Idempotent. */
  close(): Promise<void>
}

export interface CellRunInit {
  signal: AbortSignal
  /** A folder for the cell's own files, such as the run directories of its peers. */
  directory: string
  /** Receives the progress, in [0, 1]. */
  onProgress(fraction: number): void
  /** Receives the samples in their order, from a runner that has them before the cell ends. */
  onSample?(sample: CellSample): void
}

/** What a cell needs beside its settings. */
export type CellInit = Target & Pick<Scenario, 'seed' | 'samples' | 'stopAtTarget' | 'timeLimit' | 'ownSteps' | 'names'>

/**
 * Computes a cell in this thread. A cell that diverges or cannot run has a failed outcome. An error that would make every cell
 * fail, such as missing data, is thrown.
 */
export async function runCell(settings: Settings, cell: CellInit, init: SimulateInit = {}): Promise<CellOutcome> {
  try {
    if (settings.mixing) return runMixingCell({ ...settings, mixing: settings.mixing, seed: cell.seed })
    if (!settings.fedavg) requirePossible(settings)
    const { simulate } = await import('../simulation/simulate.ts')
    const { churn, faults, attack, privacy, ...rest } = settings
    const disturbances = { ...(churn && { churn }), ...(faults && { faults }), ...(attack && { attack }) }
    return await simulate({ ...rest, ...cell, ...disturbances, ...(privacy && { privacy }) }, init)
  } catch (error) {
    return failedOutcome(error)
  }
}

/**
 * Checks that the averaging's topology supports this number of peers. On a mesh, where peers join and leave, a wrong number is
 * a warning. In a cell it is an error: a cell without any averaging would look as if averaging did not help.
 * @throws MurmurError `TOPOLOGY_IMPOSSIBLE`
 */
export function requirePossible({ peers, run: { averaging } }: Pick<Settings, 'peers' | 'run'>): void {
  if (!('topology' in averaging) || !averaging.topology) return
  const { topology } = averaging
  const members = Array.from({ length: peers }, (_, i) => `${i}`)
  createTopology(topology).mixing(members, 0)
}

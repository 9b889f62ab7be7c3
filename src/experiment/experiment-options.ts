import type { CellRecord } from './cell-record.ts'
import type { ExperimentOutcome } from './compute-experiment.ts'
import type { Fidelity } from './fidelity/fidelity.ts'
import type { ExperimentProgress } from './recorded-cells.ts'

/** The flags of `murmur experiment`. */
export interface ExperimentOptions {
  /** The directory for records and report. Cells that it holds are not computed again. @default runs/experiments/<name> */
  directory?: string | undefined
  /** The number of simulated cells that run at a time, each in one thread. @default the number of cores */
  parallel?: number | undefined
  /** Runs only so many of the seeds. @default all */
  seeds?: number | undefined
  /** The names of the arms to run. @default all */
  arms?: readonly string[] | undefined
  /** Settings for all arms by their dotted keys, such as `{ peers: 16, 'data.alpha': 0.1 }`. @default none */
  set?: Readonly<Record<string, unknown>> | undefined
  /** Whether cells run as real processes, in real time. @default false */
  real?: boolean | undefined
  /** Interrupts the experiment. Finished cells are retained. */
  signal?: AbortSignal | undefined
  onProgress?: ((progress: ExperimentProgress) => void) | undefined
  /** Hears of what may spoil the answer, such as a failed cell. @default `process.emitWarning` */
  onWarning?: ((message: string) => void) | undefined
}

export interface ExperimentResult {
  experiment: string
  question: string
  /** The verdict, in one line for each set of conditions. */
  answer: string
  directory: string
  /** The path of report.html, beside which the CSV files lie. */
  report: string
  /** The paths of the figures that show the measure. */
  figures: string[]
  /** The candidate that tuning chose for each arm that had several. */
  chosen: ExperimentOutcome['chosen']
  /** A record with all samples for each cell, in the order of cells.json. */
  records: readonly CellRecord[]
  /** With `fidelity`, how each real cell compares with its simulation. */
  fidelity?: readonly Fidelity[]
}

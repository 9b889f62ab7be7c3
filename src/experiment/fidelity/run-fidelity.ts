import { join } from 'node:path'
import type { CellRecord } from '../cell-record.ts'
import { CellThread } from '../cells/cell-thread.ts'
import type { CellRunner } from '../cells/run-cell.ts'
import { type ComputeExperimentInit, computeExperiment, type FinishedCell } from '../compute-experiment.ts'
import { writeReport } from '../report/write-report.ts'
import { targetOf } from '../score.ts'
import type { Experiment } from '../specification/experiment.ts'
import { readRecording } from '../trace/recording.ts'
import { answerFidelity, compareRecords, describeFidelity, type Fidelity } from './fidelity.ts'

export interface RunFidelityInit extends Omit<ComputeExperimentInit, 'parallel' | 'openRunner' | 'timeLabel'> {
  /** Runs cells with real processes. */
  openRunner(): CellRunner
  /** Largest relative difference between real and simulated that counts as equal. Must be > 0. */
  tolerance: number
  /** Receives the name of each cell before its replay. */
  onReplay(name: string): void
}

export interface FidelityOutcome {
  /** One sentence on how accurate the simulator is. */
  answer: string
  /** A comparison for each real cell that did not fail. */
  fidelity: readonly Fidelity[]
  /** The records of the real and the simulated cells; the names of the arms say which is which. */
  records: readonly CellRecord[]
  /** Path of report.html. */
  report: string
}

/**
 * Runs an experiment's cells with real processes, then replays each in virtual time with the speeds and links estimated from its
 * events, and compares the two.
 * @throws MurmurError as `computeExperiment` and `readRecording`
 */
export async function runFidelity(experiment: Experiment, init: RunFidelityInit): Promise<FidelityOutcome> {
  const { cells } = await computeExperiment(experiment, {
    ...init,
    directory: join(init.directory, 'real'),
    parallel: 1,
    timeLabel: 'time',
  })
  const fidelity: Fidelity[] = []
  const records: CellRecord[] = []
  const simulator = new CellThread()
  try {
    for (const cell of cells) {
      records.push(named(cell.record, 'real'))
      if (cell.record.status === 'failed') continue
      init.onReplay(`${cell.record.arm}, seed ${cell.record.seed}`)
      const simulated = sinceTraining(await replay(cell, simulator, experiment, init.signal))
      records.push(named(simulated, 'simulated'))
      fidelity.push(compareRecords(cell.record, simulated, { tolerance: init.tolerance, ...targetOf(experiment) }))
    }
  } finally {
    await simulator.close()
  }
  const answer = answerFidelity(fidelity, init.tolerance)
  const { name, question, description, text, arms, baseline, seeds, target, measure, better, isTargetLoss } = experiment
  const specification = {
    name,
    question,
    answer,
    description,
    text,
    arms: arms.flatMap(arm => [`${arm}, real`, `${arm}, simulated`]),
    baseline: `${baseline}, real`,
    seeds,
    target,
    isTargetLoss,
    measure,
    better,
    timeLabel: 'time',
    findings: fidelity.map(each => describeFidelity(each, init.tolerance)),
  }
  return { answer, fidelity, records, report: await writeReport(init.directory, { specification, records }) }
}

async function replay(
  { record, settings, directory }: FinishedCell,
  simulator: CellRunner,
  experiment: Experiment,
  signal: AbortSignal,
): Promise<CellRecord> {
  const { samples, timeLimit } = experiment
  const { compute, links, peers: names } = await readRecording(directory, signal)
  const { outcome, wallSeconds } = await simulator.run(
    { ...settings, compute, links },
    { seed: record.seed, samples, ...targetOf(experiment), timeLimit, ownSteps: true, names },
    { signal, directory, onProgress: () => {} },
  )
  return { ...record, reason: undefined, ...outcome, summary: { ...outcome.summary, wallSeconds } }
}

/** Counts time from when the first peer begins to train, as real cells do: the start of processes is not modelled. */
function sinceTraining(record: CellRecord): CellRecord {
  const { started = 0, target } = record.summary
  const since = <T extends { time: number }>(spent: T): T => ({ ...spent, time: Math.max(0, spent.time - started) })
  return {
    ...record,
    samples: record.samples.map(since),
    summary: {
      ...record.summary,
      started: undefined,
      ...(target && { target: { ...target, ...(target.reached && { reached: since(target.reached) }) } }),
    },
  }
}

function named(record: CellRecord, how: 'real' | 'simulated'): CellRecord {
  return { ...record, arm: `${record.arm}, ${how}` }
}

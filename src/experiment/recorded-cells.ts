import { existsSync } from 'node:fs'
import { basename, join } from 'node:path'
import { sum } from 'd3-array'
import { discard } from '../core/debug-log.ts'
import { CellCurves } from './cell-curves.ts'
import { readCellRecord, writeCellRecord } from './cell-file.ts'
import type { CellRecord } from './cell-record.ts'
import { graphOf } from './cells/cell-graph.ts'
import { CellThread } from './cells/cell-thread.ts'
import type { CellInit, CellRunInit, CellRunner } from './cells/run-cell.ts'
import { totalWork, workOf } from './duration.ts'
import { FileContents } from './file-contents.ts'
import { targetOf } from './score.ts'
import { digestOf, type Experiment, type Settings, type Treatment } from './specification/experiment.ts'

export interface RecordedCellsInit {
  /** The directory for records and report. Cells that this version has recorded in it are not computed again. */
  directory: string
  /** Cells computed at a time, each by its own runner. Must be >= 1. */
  parallel: number
  /** Opens what computes cells. @default a thread that computes them in virtual time */
  openRunner?(): CellRunner
  versions: CellRecord['versions']
  /** Hears of each record that is not used because another version wrote it. */
  onOtherVersion?(versions: CellRecord['versions']): void
  signal: AbortSignal
  onProgress(progress: ExperimentProgress): void
}

export interface ExperimentProgress {
  /** The number of all cells. The next fields have the cells with a record, and those being computed. */
  cells: number
  finished: number
  running: readonly { name: string; fraction: number }[]
  /** Finished cells whose record an earlier run wrote. */
  skipped: number
  /** Share of the work of both phases that is done, and that earlier runs did, in [0, 1]. Cells count by their steps. */
  done: number
  reused: number
  /** `tuning`: the candidates of each arm are compared. `running`: the cells of the experiment itself. */
  phase: 'tuning' | 'running'
}

/** A cell and where its record belongs. */
export interface Cell {
  name: string
  arm: string
  conditions: Treatment['conditions']
  seed: number
  settings: Settings
  /** The settings that the cell runs with. Those of a tuning cell lack the test set. */
  given: Settings
  /** A hash of all that the cell's result depends on, except the seed. */
  digest: string
  /** The path of the cell's record. */
  path: string
  /** The folder for the files that the cell itself writes. The cell creates it. */
  directory: string
}

/**
 * Raise this when the same settings come to mean another cell. It enters every digest, because a copy without a commit
 * cannot tell by its version alone that a record was computed by other rules.
 */
const MEANING = 2

/** The folder of an experiment's records, below its directory. */
export function recordsFolder(directory: string): string {
  return join(directory, 'cells')
}

/** The cells of an experiment, each with a file for its record: computes those that have none yet, several at a time. */
export class RecordedCells {
  readonly #experiment: Experiment
  readonly #init: RecordedCellsInit
  readonly #idle: CellRunner[] = []
  readonly #runners: CellRunner[] = []
  /** How every cell is measured, and when it ends. */
  readonly #measurement: Omit<CellInit, 'seed'>
  readonly #work: number
  readonly #computed = new Map<string, ReturnType<CellRunner['run']>>()
  readonly #files = new FileContents()
  /** The work of the finished cells, in the unit of `workOf`. */
  #finishedWork = 0
  #reusedWork = 0

  constructor(experiment: Experiment, init: RecordedCellsInit) {
    this.#experiment = experiment
    this.#init = init
    const { samples, timeLimit, stopAtTarget, fidelity } = experiment
    this.#measurement = {
      samples,
      ...targetOf(experiment),
      timeLimit,
      ...(stopAtTarget && { stopAtTarget }),
      ...(fidelity && { ownSteps: true }),
    }
    this.#work = totalWork(experiment)
  }

  /** Names a cell and its files. @param candidate its number from 1 on, for a cell that compares candidates */
  async cell({ arm, conditions }: Treatment, settings: Settings, seed: number, candidate?: number): Promise<Cell> {
    const labels = Object.entries(conditions).map(([key, label]) => `${key} ${label}`)
    const name = [arm, ...labels, ...(candidate ? [`candidate ${candidate}`] : []), `seed ${seed}`].join(', ')
    const given = candidate ? { ...settings, test: undefined } : settings
    const digest = digestOf({
      ...given,
      rule: undefined, // its hash counts, not its place
      cell: this.#measurement,
      meaning: MEANING,
      files: await this.#files.digest(given),
    })
    const file = `${name.replaceAll(/[^\p{L}\p{N}.]+/gu, '-')}-${digest}`
    const { directory } = this.#init
    const path = join(recordsFolder(directory), `${file}.json`)
    return { name, arm, conditions, seed, settings, given, digest, path, directory: join(directory, 'runs', file) }
  }

  /** The record that an earlier run of the same cell and version wrote. @throws MurmurError `RECORD_INVALID`, `STORAGE_FAILED` */
  async recorded({ path }: Cell): Promise<CellRecord | undefined> {
    if (!existsSync(path)) return undefined
    const record = await readCellRecord(path)
    const { murmur, commit } = this.#init.versions
    if (record.versions.murmur === murmur && record.versions.commit === commit) return record
    this.#init.onOtherVersion?.(record.versions)
    return undefined
  }

  /**
   * Computes the cells that have no record. @throws MurmurError of the first cell that cannot run, which ends the others; the signal's
   * reason
   */
  async compute(
    cells: readonly Cell[],
    phase: ExperimentProgress['phase'],
    onRecord: (record: CellRecord, cell: Cell) => void,
  ): Promise<void> {
    const running = new Map<string, { fraction: number; work: number }>()
    let finished = 0
    let skipped = 0
    const report = () =>
      this.#init.onProgress({
        cells: cells.length,
        finished,
        skipped,
        phase,
        done: (this.#finishedWork + sum(running.values(), cell => cell.fraction * cell.work)) / this.#work,
        reused: this.#reusedWork / this.#work,
        running: [...running].map(([name, { fraction }]) => ({ name, fraction })),
      })
    const waiting: Cell[] = []
    for (const cell of cells) {
      const record = await this.recorded(cell)
      if (!record) waiting.push(cell)
      else {
        onRecord(record, cell)
        finished += 1
        skipped += 1
        this.#finishedWork += workOf(cell.settings)
        this.#reusedWork += workOf(cell.settings)
      }
    }
    report()
    // The first error ends all cells: the others would fail in the same way.
    const failed = new AbortController()
    const signal = AbortSignal.any([this.#init.signal, failed.signal])
    const computeWaiting = async () => {
      for (let cell = waiting.shift(); cell; cell = waiting.shift()) {
        const { name } = cell
        const work = workOf(cell.settings)
        running.set(name, { fraction: 0, work })
        const record = await this.#compute(cell, signal, fraction => {
          running.set(name, { fraction, work })
          report()
        })
        running.delete(name)
        finished += 1
        this.#finishedWork += work
        onRecord(record, cell)
        report()
      }
    }
    const workers = Array.from({ length: Math.min(this.#init.parallel, waiting.length) }, () =>
      computeWaiting().catch((error: unknown) => {
        failed.abort(error)
        throw error
      }),
    )
    const results = await Promise.allSettled(workers)
    this.#init.signal.throwIfAborted()
    if (failed.signal.aborted) throw failed.signal.reason
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  async close(): Promise<void> {
    await Promise.all(this.#runners.map(runner => runner.close()))
  }

  async #run(cell: Cell, init: Omit<CellRunInit, 'directory'>): ReturnType<CellRunner['run']> {
    const runner = this.#idle.pop() ?? this.#open()
    const result = await runner.run(
      cell.given,
      { seed: cell.seed, ...this.#measurement },
      { ...init, directory: cell.directory },
    )
    this.#idle.push(runner)
    return result
  }

  async #compute(cell: Cell, signal: AbortSignal, onProgress: (fraction: number) => void): Promise<CellRecord> {
    const { name, margin } = this.#experiment
    // An arm that overrides a condition has the same cell under each of its labels, and a simulation would only repeat itself.
    const key = this.#init.openRunner ? cell.path : `${cell.arm} ${cell.seed} ${cell.digest}`
    const folder = join(this.#init.directory, 'tensorboard', basename(cell.directory))
    // The record has every value too, and a disk that fails the curves fails it with a message.
    await using curves = await CellCurves.open(
      folder,
      cell.given.test ? 'test' : 'validation',
      discard('writing curves'),
    )
    if (!this.#computed.has(key))
      this.#computed.set(key, this.#run(cell, { signal, onProgress, onSample: sample => curves.add(sample) }))
    const { outcome, wallSeconds } = await this.#computed.get(key)!
    curves.complete(outcome.samples)
    const record: CellRecord = {
      format: 1,
      experiment: name,
      arm: cell.arm,
      seed: cell.seed,
      conditions: cell.conditions,
      ...(margin !== undefined && { margin }),
      ...outcome,
      ...(outcome.status !== 'failed' && !cell.settings.fedavg && graphOf(cell.settings)),
      summary: { ...outcome.summary, wallSeconds },
      versions: this.#init.versions,
    }
    await writeCellRecord(cell.path, record)
    return record
  }

  #open(): CellRunner {
    const runner = this.#init.openRunner?.() ?? new CellThread()
    this.#runners.push(runner)
    return runner
  }
}

import { join } from 'node:path'
import { MurmurError, usage } from '../core/errors.ts'
import { tryLock } from '../core/files/file-lock.ts'
import { makeDirectory, storageError } from '../core/files/storage.ts'
import type { CellRecord, Tuning } from './cell-record.ts'
import { type Cell, RecordedCells, type RecordedCellsInit, recordsFolder } from './recorded-cells.ts'
import { clashingMetric } from './report/csv.ts'
import { writeReport } from './report/write-report.ts'
import { finalScore, LOSS, measuredScore, metricsIn, plainScore, TRAINING_LOSS } from './score.ts'
import type { Experiment, Settings, Treatment } from './specification/experiment.ts'
import { type RuleCopies, readRules, savedText } from './specification/saved-experiment.ts'
import { chooseCandidate } from './tuning.ts'

export interface ComputeExperimentInit extends RecordedCellsInit {
  /** Names the records' time in the report. @default 'virtual time' */
  timeLabel?: string
}

export interface ExperimentOutcome {
  /** The cells' records, including earlier ones of the arms and seeds that were not to run. */
  records: readonly CellRecord[]
  cells: readonly FinishedCell[]
  /** The candidate chosen for each treatment that had several. */
  chosen: readonly { arm: string; conditions: Treatment['conditions']; candidate: number; loss: number }[]
  /** Path of report.html. */
  report: string
}

/** A record with the settings of its cell and the folder of the files that the cell wrote. */
export interface FinishedCell {
  record: CellRecord
  settings: Settings
  directory: string
}

/**
 * Runs the cells of an experiment that have no record yet and writes its report. If it is interrupted, it writes a report of
 * the finished cells.
 * @throws MurmurError `STORAGE_FAILED`, `RECORD_INVALID`, `USAGE` if another process runs it; errors of `runCell`; the
 * signal's reason
 */
export async function computeExperiment(
  experiment: Experiment,
  init: ComputeExperimentInit,
): Promise<ExperimentOutcome> {
  for (const folder of [init.directory, recordsFolder(init.directory)]) {
    await makeDirectory(folder).catch(error => fail(folder, error))
  }
  const lock = await tryLock(join(init.directory, 'lock'))
  if (!lock) throw usage(`Another process is running an experiment in ${init.directory}`)
  const run = new ExperimentRun(experiment, init)
  try {
    return await run.run()
  } finally {
    await run.close()
    await lock.release()
  }
}

function fail(path: string, error: unknown): never {
  throw storageError('create the folder', path, error)
}

/** The settings with which a treatment runs. */
interface Choice {
  settings: Settings
  tuning?: Tuning
  /** The chosen candidate's final loss on the tuning seed. */
  loss?: number
}

class ExperimentRun {
  readonly #experiment: Experiment
  readonly #init: ComputeExperimentInit
  readonly #cells: RecordedCells
  #rules: RuleCopies = new Map()

  constructor(experiment: Experiment, init: ComputeExperimentInit) {
    this.#experiment = experiment
    this.#init = init
    this.#cells = new RecordedCells(experiment, init)
  }

  async run(): Promise<ExperimentOutcome> {
    const { treatments, seeds } = this.#experiment
    this.#rules = await readRules(this.#experiment)
    const chosen = await this.#tune()
    const all = await Promise.all(
      treatments.flatMap((treatment, i) => seeds.map(seed => this.#cells.cell(treatment, chosen[i]!.settings, seed))),
    )
    const cells: FinishedCell[] = []
    try {
      await this.#cells.compute(all, 'running', (record, { settings, directory }) => {
        const { tuning } = chosen.find(choice => choice.settings === settings)!
        cells.push({ record: { ...this.#measurable(record), ...(tuning && { tuning }) }, settings, directory })
      })
    } catch (error) {
      if (cells.length > 0)
        await this.#withEarlier(cells)
          .then(found => this.#report(found))
          .catch(() => {}) // the first error is the cause
      throw error
    }
    const found = await this.#withEarlier(cells)
    return {
      cells: found,
      records: found.map(({ record }) => record),
      chosen: treatments.flatMap(({ arm, conditions }, i) => {
        const { tuning, loss } = chosen[i]!
        return tuning ? [{ arm, conditions, candidate: tuning.chosen, loss: loss! }] : []
      }),
      report: await this.#report(found),
    }
  }

  async close(): Promise<void> {
    await this.#cells.close()
  }

  /**
   * Chooses for every treatment the candidate with the best final score on the tuning seed. All have the same budget.
   */
  async #tune(): Promise<Choice[]> {
    const { treatments, tuning } = this.#experiment
    const seed = tuning?.seed ?? 0
    const contests = treatments.filter(({ candidates }) => candidates.length > 1)
    const rivals = await Promise.all(
      contests.flatMap(treatment =>
        treatment.candidates.map((settings, i) => this.#cells.cell(treatment, settings, seed, i + 1)),
      ),
    )
    // By settings: each candidate of each treatment has its own object.
    const records = new Map<Settings, CellRecord>()
    const onRecord = (record: CellRecord, { settings }: Cell) => records.set(settings, this.#measurable(record))
    if (rivals.length > 0) await this.#cells.compute(rivals, 'tuning', onRecord)
    return treatments.map(treatment =>
      this.#choose(
        treatment,
        treatment.candidates.flatMap(each => records.get(each) ?? []),
      ),
    )
  }

  #choose({ candidates, changes }: Treatment, records: readonly CellRecord[]): Choice {
    if (candidates.length === 1) return { settings: candidates[0]! }
    const tuning = chooseCandidate(changes, records, measuredScore(this.#experiment))
    return { settings: candidates[tuning.chosen]!, tuning, loss: finalScore(records[tuning.chosen]!, LOSS) }
  }

  /**
   * Checks that a record has the measured metric, and none that clashes with a column. Only a finished cell shows which metrics exist.
   * @throws MurmurError `USAGE`
   */
  #measurable(record: CellRecord): CellRecord {
    const { name } = plainScore(measuredScore(this.#experiment))
    const metrics = metricsIn([record], {})
    const clash = clashingMetric(metrics)
    if (clash) {
      const message = `The metric "${clash.name}" of ${record.arm} would share its column of the CSV files with another value: rename it`
      throw new MurmurError({ code: 'USAGE', message })
    }
    const known = [LOSS, ...metrics].map(score => score.name)
    if (record.status === 'failed' || [...known, TRAINING_LOSS.name].includes(name)) return record
    const stale = `, or if an earlier script wrote its record, delete ${recordsFolder(this.#init.directory)}`
    const advice = `Correct \`measure\`${this.#experiment.command === undefined ? '' : stale}`
    throw usage(`The measure needs "${name}", but ${record.arm} reported only ${known.join(', ')}. ${advice}`)
  }

  async #report(cells: readonly FinishedCell[]): Promise<string> {
    const records = cells.map(({ record }) => record)
    const seeds = records.map(({ seed }) => seed)
    const text = savedText(this.#experiment, this.#rules, seeds)
    return await writeReport(this.#init.directory, {
      specification: { ...this.#experiment, text, timeLabel: this.#init.timeLabel },
      records,
      rules: [...this.#rules.values()],
    })
  }

  /** Adds the cells that earlier runs finished of the other arms and seeds. */
  async #withEarlier(cells: readonly FinishedCell[]): Promise<FinishedCell[]> {
    const { treatments, others = [], seeds, otherSeeds = [] } = this.#experiment
    const all = [...cells]
    for (const treatment of [...treatments, ...others]) {
      const { settings, tuning } = (await this.#chosenBefore(treatment)) ?? {}
      if (!settings) continue
      for (const seed of others.includes(treatment) ? [...seeds, ...otherSeeds] : otherSeeds) {
        const cell = await this.#cells.cell(treatment, settings, seed)
        const record = await this.#cells.recorded(cell)
        if (record) all.push({ record: { ...record, ...(tuning && { tuning }) }, settings, directory: cell.directory })
      }
    }
    return all
  }

  /** The candidate that an earlier run chose; undefined if it did not finish tuning. */
  async #chosenBefore(treatment: Treatment): Promise<Choice | undefined> {
    const { candidates } = treatment
    if (candidates.length === 1) return this.#choose(treatment, [])
    const seed = this.#experiment.tuning?.seed ?? 0
    const records: CellRecord[] = []
    for (const [i, settings] of candidates.entries()) {
      const record = await this.#cells.recorded(await this.#cells.cell(treatment, settings, seed, i + 1))
      if (!record) return undefined
      records.push(record)
    }
    return this.#choose(treatment, records)
  }
}

import { availableParallelism } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { requireEngine } from '../core/distribution.ts'
import { systemClock } from '../core/time/clock.ts'
import type { Override } from '../run/specification/overrides.ts'
import type { CellRunner } from './cells/run-cell.ts'
import type { ExperimentOptions } from './experiment-options.ts'
import { type IdentifyInit, identifyRuns } from './identify-runs.ts'
import { type Experiment, onlyArms } from './specification/experiment.ts'
import type { ExperimentFile } from './specification/experiment-schema.ts'
import { loadExperiment } from './specification/load-experiment.ts'

export interface PrepareOptions extends Pick<ExperimentOptions, 'directory' | 'parallel' | 'seeds' | 'arms' | 'real'> {
  overrides?: readonly Override[] | undefined
}

/** An experiment that has passed every check that needs no cell, with where and how its cells will run. */
export interface PreparedExperiment {
  /** The experiment with only the arms and seeds that are to run. */
  plan: Experiment
  directory: string
  parallel: number
  /** Opens what runs cells as real processes. Undefined for an experiment in virtual time. */
  openRunner: (() => CellRunner) | undefined
}

/**
 * Reads and checks an experiment, and fetches the models that it names.
 * @throws MurmurError `SPECIFICATION_INVALID`, `USAGE`; see `identifyRuns`
 */
export async function prepareExperiment(
  source: ExperimentFile | string,
  { overrides = [], arms, seeds, real = false, parallel = availableParallelism(), directory }: PrepareOptions,
  init: IdentifyInit,
): Promise<PreparedExperiment> {
  const read = await loadExperiment(source, overrides)
  if (!read.command) requireEngine('An experiment without `command`')
  // Data is looked up beside the file, or in the `folder` that it names.
  const file = typeof source === 'string' ? source : undefined
  const isApart = read.folder !== undefined && read.folder !== resolve(read.ruleFolder)
  const origin = {
    path: isApart ? join(read.folder!, basename(file ?? 'experiment')) : file,
    overrides: read.overrides,
  }
  const whole = read.command ? read : await identifyRuns(read, origin, init)
  const count = seeds ?? whole.seeds.length
  if (count > whole.seeds.length)
    init.onWarning?.(
      `${count} seeds were asked for, but ${whole.name} has only ${whole.seeds.length}; \`seeds\` in its file sets more`,
    )
  const plan = {
    ...(arms ? onlyArms(whole, arms) : whole),
    seeds: whole.seeds.slice(0, count),
    otherSeeds: whole.seeds.slice(count),
  }
  const place = directory ?? join('runs', 'experiments', plan.name.replaceAll(/[^\w.-]+/g, '-'))
  const openRunner = await realRunner(plan, real)
  return {
    plan,
    // Real processes get a report of their own, because real time must not be compared with virtual time.
    directory: real && !plan.fidelity && !plan.command ? join(place, 'real') : place,
    parallel: openRunner ? 1 : parallel,
    openRunner,
  }
}

/** @throws MurmurError `USAGE` if the experiment needs real processes, and they cannot run it */
async function realRunner(plan: Experiment, isReal: boolean): Promise<PreparedExperiment['openRunner']> {
  if (plan.command) {
    const { programCells, requireProgram } = await import('./real/program-cells.ts')
    requireProgram(plan)
    return () => programCells(systemClock)
  }
  if (!isReal && !plan.fidelity) return undefined
  const { realCells, requireReal } = await import('./real/real-cells.ts')
  requireReal(plan)
  return () => realCells(systemClock)
}

import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import type { Command } from 'commander'
import type { Clock } from '../../core/clock.ts'
import { requireEngine } from '../../core/distribution.ts'
import type { CellRunner } from '../../experiment/cells/cell-runner.ts'
import type { ExperimentProgress } from '../../experiment/recorded-cells.ts'
import type { Experiment } from '../../experiment/specification/experiment.ts'
import type { Override } from '../../run/specification/overrides.ts'
import { integer } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { setOption } from '../setting-options.ts'
import { sourceCommit, version } from '../version.ts'

/** The most figures that are named in the terminal. The report has all. */
const MOST_FIGURES = 4

interface ExperimentOptions {
  directory?: string
  parallel: number
  seeds?: number
  arm?: readonly string[]
  set?: readonly Override[]
  real?: boolean
}

export function addExperiment(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'experiment',
    summary: 'Compare training algorithms and write a report',
    description:
      'Trains one swarm per arm and seed, called a cell, in virtual time: the real peer code and gradients on modelled machines and links. An experiment with a `command` runs your own training script instead, one process a site. Writes report.html, figures, CSV, JSON and event files for TensorBoard. Run the same command again to resume: finished cells are kept, and an interrupted one begins again.',
    examples: [
      ['murmur experiment list', 'List the experiments that come with murmur'],
      ['murmur experiment quick-comparison', 'Compare all-reduce with gossip, in about two minutes'],
      ['murmur experiment my.yaml --seeds 2 --parallel 1', 'Run your own, with two seeds and on one core'],
      ['murmur experiment stragglers --set model.width=64', 'Run one with a wider model in every arm'],
      [
        'murmur experiment sync-vs-gossip --real --arm gossip --seeds 1',
        'Run one arm with real processes on 127.0.0.1',
      ],
      ['murmur experiment simulator-fidelity', 'Compare virtual time with real processes'],
    ],
  })
    .argument('<file|name>', 'Experiment file, name of a built-in experiment, or `list`')
    .option('-d, --directory <path>', 'Directory for records and report (default: runs/experiments/<name>)')
    .option('--parallel <n>', 'Cells to run at a time, each in one thread', integer(1, 256), availableParallelism())
    .option('--seeds <n>', 'Run the first n seeds only', integer(1, 1000))
    .option('--arm <name>', 'Run this arm only; may be repeated', (arm, before: string[] = []) => [...before, arm])
    .addOption(setOption('Any key of run.yaml, for all arms, such as steps=100; repeatable'))
    .option('--real', 'Run real processes in real time, one swarm at a time, without modelled machines and links')
    .action(run(experiment))
}

async function experiment(context: CommandContext, options: ExperimentOptions, name: string): Promise<void> {
  if (name === 'list') {
    requireEngine('`experiment`')
    const { listExperiments } = await import('../experiment/list.ts')
    return await listExperiments(context, options.parallel)
  }
  const { output, signal, clock, interrupt } = context
  const { identifyRuns } = await import('../experiment/identify-runs.ts')
  const { loadExperiment } = await import('../experiment/shipped.ts')
  const { runExperiment } = await import('../../experiment/run-experiment.ts')
  const { progressLines, TimeLeft } = await import('../experiment/progress-lines.ts')
  const { renderSummary } = await import('../../experiment/report/write-report.ts')
  const { onlyArms } = await import('../../experiment/specification/experiment.ts')
  const { tableWithin } = await import('../table.ts')
  const read = await loadExperiment(name, options.set)
  if (!read.command) requireEngine('An experiment without `command`')
  const loaded = read.command ? read : await identifyRuns(read, context, { path: name, overrides: options.set })
  const wanted = options.arm === undefined ? loaded : onlyArms(loaded, options.arm)
  const { seeds: count = loaded.seeds.length } = options
  const plan = { ...wanted, seeds: loaded.seeds.slice(0, count), otherSeeds: loaded.seeds.slice(count) }
  if ((options.seeds ?? 0) > loaded.seeds.length) {
    output.warn(
      `--seeds ${options.seeds}: ${plan.name} has only ${counted(loaded.seeds.length, 'seed')}; \`seeds\` in its file sets more`,
    )
  }
  const place = options.directory ?? join('runs', 'experiments', plan.name.replaceAll(/[^\w.-]+/g, '-'))
  const versions = { commit: await sourceCommit(), murmur: version() }
  const openRunner = await realRunner(plan, options, clock)
  // Real processes get a report of their own, because real time must not be compared with virtual time.
  const directory = options.real && !plan.fidelity && !plan.command ? join(place, 'real') : place
  const timeLabel = openRunner ? 'time' : undefined
  const arms = new Set(plan.treatments.map(({ arm }) => arm)).size
  const cells = plan.treatments.length * plan.seeds.length
  output.line(`${plan.name}: ${counted(arms, 'arm')}, ${counted(cells, 'cell')}, records in ${directory}`)
  output.line('A rerun keeps finished cells. A cell saves no state, so an interrupted one begins again.')
  interrupt.describeStop('keeping the finished cells')
  if (plan.fidelity) {
    const { showFidelity } = await import('../experiment/show-fidelity.ts')
    return await showFidelity(context, plan, { directory, versions, ...plan.fidelity })
  }
  const view = await output.taskProgress()
  let latest: ExperimentProgress | undefined
  const outdated = new Set<string>()
  const timeLeft = new TimeLeft()
  const { records, chosen, report } = await runExperiment(plan, {
    directory,
    parallel: openRunner ? 1 : options.parallel,
    timeLabel,
    openRunner,
    versions,
    onOtherVersion: ({ murmur, commit }) => {
      const other = JSON.stringify(commit ? `${murmur} ${commit}` : murmur)
      if (!outdated.has(other))
        output.warn(`The cells of murmur ${other} are not reused, since this is another version`)
      outdated.add(other)
    },
    signal,
    onProgress: progress => {
      latest = progress
      view.show(progressLines(progress, timeLeft.after(progress, clock.now())))
    },
  }).finally(() => {
    view.stop()
    if (signal.aborted && latest) output.line(resumeHint(latest))
    if (signal.aborted && latest?.phase === 'running' && latest.finished > 0)
      output.line(`Report so far: ${join(directory, 'report.html')}`)
  })
  const { question } = plan
  const {
    answer,
    scored,
    caption,
    titles,
    rows,
    choices,
    waits,
    warnings,
    figures: drawn,
  } = renderSummary({
    specification: { ...plan, timeLabel },
    records,
  })
  for (const warning of warnings) output.warn(warning)
  const figures = drawn.map(path => join(directory, path))
  const result = {
    experiment: plan.name,
    question,
    answer,
    directory,
    report,
    figures,
    chosen,
    records: records.map(summaryOf),
  }
  output.result(result, () =>
    [
      question,
      answer,
      '',
      `${caption}:`,
      ...tableWithin(output.columns ?? Infinity, titles, rows),
      '',
      ...(scored ? [`Scored on ${scored}.`] : []),
      ...waits,
      ...choices,
      ...figures.slice(0, MOST_FIGURES).map(path => `Figure: ${path}`),
      `Report: ${report}`,
    ].join('\n'),
  )
}

/**
 * Returns what runs an experiment's cells as real processes, or undefined for an experiment in virtual time.
 * @throws MurmurError `USAGE` if real processes cannot run it
 */
async function realRunner(
  plan: Experiment,
  { real }: ExperimentOptions,
  clock: Clock,
): Promise<(() => CellRunner) | undefined> {
  if (plan.command) {
    const { programCells, requireProgram } = await import('../experiment/program-cells.ts')
    requireProgram(plan)
    return () => programCells(clock)
  }
  if (!real && !plan.fidelity) return undefined
  const { realCells, requireReal } = await import('../experiment/real-cells.ts')
  requireReal(plan)
  return () => realCells(clock)
}

function resumeHint({ finished, cells, phase }: ExperimentProgress): string {
  const what = phase === 'tuning' ? 'tuning cells' : 'cells'
  return `${finished} of ${cells} ${what} are finished and kept; run the same command again to resume`
}

function counted(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`
}

/** Returns a cell's record with only its last sample. */
function summaryOf({ samples, ...record }: { samples: readonly unknown[] }): object {
  return { ...record, last: samples.at(-1) }
}

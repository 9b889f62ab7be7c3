import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import type { Command } from 'commander'
import { requireEngine } from '../../core/distribution.ts'
import { MurmurError } from '../../core/errors.ts'
import type { ExperimentProgress } from '../../experiment/recorded-cells.ts'
import type { Override } from '../../run/specification/overrides.ts'
import { integer } from '../options/arguments.ts'
import { setOption } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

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
    .addOption(
      setOption(
        'Any key of run.yaml or of an arm, for all arms, such as steps=100, peers=16 or links.kind=lan; repeatable',
      ),
    )
    .option(
      '--real',
      'Run real processes in real time, one swarm at a time, with the stragglers and churn of the file but without its links',
    )
    .action(run(experiment))
}

async function experiment(context: CommandContext, options: ExperimentOptions, name: string): Promise<void> {
  if (name === 'list') return await list(context, options.parallel)
  const { output, signal, clock, interrupt } = context
  const { prepareExperiment } = await import('../../experiment/prepare-experiment.ts')
  const { conductExperiment } = await import('../../experiment/conduct-experiment.ts')
  const { progressLines, TimeLeft } = await import('../results/experiment-progress.ts')
  const { resultLines } = await import('../results/experiment-lines.ts')
  const { showFetching } = await import('../../tasks/show-progress.ts')
  const prepared = await showFetching(context, init =>
    prepareExperiment(
      name,
      { ...options, arms: options.arm, overrides: options.set },
      { ...init, onNote: text => output.line(text) },
    ),
  )
  const { plan, directory } = prepared
  const arms = new Set(plan.treatments.map(({ arm }) => arm)).size
  const cells = plan.treatments.length * plan.seeds.length
  output.line(`${plan.name}: ${counted(arms, 'arm')}, ${counted(cells, 'cell')}, records in ${directory}`)
  output.line('A rerun keeps finished cells. A cell saves no state, so an interrupted one begins again.')
  interrupt.describeStop('keeping the finished cells')
  const view = await output.taskProgress()
  const timeLeft = new TimeLeft()
  let latest: ExperimentProgress | undefined
  const conducted = await conductExperiment(prepared, {
    signal,
    onWarning: message => output.warn(message),
    onReplay: cell => view.show(() => [`${cell}: simulating`]),
    onProgress: progress => {
      latest = progress
      view.show(progressLines(progress, timeLeft.after(progress, clock.now())))
    },
  }).finally(() => {
    view.stop()
    if (signal.aborted && latest) output.line(resumeHint(latest))
    if (signal.aborted && !plan.fidelity && latest?.phase === 'running' && latest.finished > 0)
      output.line(`Report so far: ${join(directory, 'report.html')}`)
  })
  const { result } = conducted
  output.result({ ...result, ...plan.fidelity, records: result.records.map(summaryOf) }, () =>
    resultLines(conducted, output.columns ?? Infinity).join('\n'),
  )
  // An arm that fails beside others is a finding. If all fail, nothing was measured, and a script must not go on.
  const [first] = result.records
  if (!first || result.records.some(({ status }) => status !== 'failed')) return
  const message = `Every cell has failed. ${first.arm}, seed ${first.seed}: ${first.reason}`
  throw new MurmurError({ code: 'CELLS_FAILED', message, details: { report: result.report } })
}

async function list({ output }: CommandContext, parallel: number): Promise<void> {
  requireEngine('`experiment`')
  const { listExperiments } = await import('../../experiment/list-experiments.ts')
  const { listLines } = await import('../results/experiment-lines.ts')
  const listed = await listExperiments(parallel)
  output.result(listed, () => listLines(listed, parallel, output.columns ?? Infinity).join('\n'))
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

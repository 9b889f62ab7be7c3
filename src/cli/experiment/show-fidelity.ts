import type { CellRecord } from '../../experiment/cell-record.ts'
import { describePair, type Fidelity } from '../../experiment/fidelity/fidelity.ts'
import { runFidelity } from '../../experiment/fidelity/run-fidelity.ts'
import type { Experiment } from '../../experiment/specification/experiment.ts'
import type { CommandContext } from '../command.ts'
import { formatPercent } from '../format.ts'
import { table } from '../table.ts'
import { progressLines, TimeLeft } from './progress-lines.ts'
import { realCells } from './real-cells.ts'

export interface ShowFidelityInit {
  directory: string
  versions: CellRecord['versions']
  tolerance: number
}

/** Runs an experiment's cells with real processes and in virtual time, and prints how far the results differ. */
export async function showFidelity(context: CommandContext, plan: Experiment, init: ShowFidelityInit): Promise<void> {
  const { output, signal, clock } = context
  const view = await output.taskProgress()
  const timeLeft = new TimeLeft()
  const { answer, fidelity, records, report } = await runFidelity(plan, {
    ...init,
    signal,
    openRunner: () => realCells(clock),
    onProgress: progress => view.show(progressLines(progress, timeLeft.after(progress, clock.now()))),
    onReplay: name => view.show(() => [`${name}: simulating`]),
  }).finally(() => view.stop())
  const { tolerance, directory } = init
  const failed = records.filter(({ status }) => status === 'failed')
  for (const { arm, seed, reason } of failed) output.warn(`${arm}, seed ${seed}: ${reason}`)
  const { name, question } = plan
  output.result({ experiment: name, question, answer, directory, report, tolerance, fidelity }, () =>
    [question, answer, '', ...table(TITLES, fidelity.map(row)), '', `Report: ${report}`].join('\n'),
  )
}

const TITLES = [
  'arm',
  'seed',
  'loss at equal tokens',
  'loss at equal time',
  'time for all tokens, real / simulated',
  'time to target, real / simulated',
  'within tolerance',
]

function row({ arm, seed, lossByTokens, lossByTime, duration, toTarget, within }: Fidelity): string[] {
  return [
    arm,
    `${seed}`,
    share(lossByTokens.relative),
    share(lossByTime.relative),
    describePair(duration),
    toTarget ? describePair(toTarget) : '-',
    within ? 'yes' : 'no',
  ]
}

/** Formats a relative difference, which is NaN for curves that do not overlap in time. */
function share(relative: number): string {
  return Number.isNaN(relative) ? '-' : formatPercent(relative)
}

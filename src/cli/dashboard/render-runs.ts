import type { RunList, RunSummary } from '../../dashboard/api/runs.ts'
import { formatCount, formatDuration, formatLoss } from '../format.ts'
import { tableWithin } from '../table.ts'

const TITLES = ['run', 'state', 'steps', 'validation loss', 'started (UTC)', 'took', 'peers', 'trained on', 'name']

/** Renders the runs of a directory as a table, the newest first, with as many columns as fit. The function is pure. */
export function renderRuns({ runs }: RunList, columns: number): string[] {
  return tableWithin(columns, TITLES, runs.map(cells))
}

function cells(run: RunSummary): (string | number)[] {
  return [
    run.id,
    run.state,
    run.totalSteps === null ? String(run.step) : `${run.step}/${run.totalSteps}`,
    run.validationLoss === null ? '-' : formatLoss(run.validationLoss),
    new Date(run.from).toISOString().slice(0, 16).replace('T', ' '),
    formatDuration(run.to - run.from),
    run.peers,
    `${formatCount(run.tokens)} ${run.unit}s`,
    run.name ?? '-',
  ]
}

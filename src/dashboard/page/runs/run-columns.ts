import { count, duration, loss, whole } from '../../../browser/format.ts'
import type { RunSummary } from '../../api/runs.ts'
import type { TableColumn } from '../lists/table-column.ts'

/** The columns of the list of runs. */
export const runColumns: readonly TableColumn<RunSummary>[] = [
  { key: 'run', label: 'Run', words: true, sortBy: ({ id }) => id, text: ({ id }) => id },
  { key: 'state', label: 'State', words: true, sortBy: ({ state }) => state, text: stateWords },
  {
    key: 'validationLoss',
    label: 'Validation loss',
    title: 'Latest validation loss: the mean over the peers',
    sortBy: ({ validationLoss }) => validationLoss,
    text: ({ validationLoss }) => loss(validationLoss),
  },
  {
    key: 'from',
    label: 'Started',
    words: true,
    room: 'medium',
    sortBy: ({ from }) => from,
    text: ({ from }) => day(from),
  },
  {
    key: 'duration',
    label: 'Duration',
    title: 'From the first record to the latest',
    room: 'wide',
    sortBy: ({ from, to }) => to - from,
    text: ({ from, to }) => duration(to - from),
  },
  { key: 'peers', label: 'Peers', room: 'wide', sortBy: ({ peers }) => peers, text: ({ peers }) => whole(peers) },
  { key: 'step', label: 'Steps', room: 'medium', sortBy: ({ step }) => step, text: ({ step }) => whole(step) },
  {
    key: 'tokens',
    label: 'Trained on',
    room: 'wide',
    sortBy: ({ tokens }) => tokens,
    text: ({ tokens, unit }) => `${count(tokens)} ${unit}s`,
  },
  {
    key: 'parent',
    label: 'Continues',
    words: true,
    room: 'full',
    sortBy: ({ parent }) => parent,
    text: ({ parent }) => parent ?? '',
  },
]

/** Describes a run's state, as in "live, 42%", "finished" or "interrupted at 42%". */
export function stateWords({ state, done }: RunSummary): string {
  if (state === 'finished' || done === null) return state
  const share = `${Math.floor(100 * done)}%`
  return state === 'live' ? `live, ${share}` : `interrupted at ${share}`
}

/** Formats a time in the reader's zone, as in "17 Dec 14:03", with the year if it is not this one. */
function day(time: number): string {
  const date = new Date(time)
  const year = date.getFullYear() === new Date().getFullYear() ? undefined : 'numeric'
  const time24 = date.toLocaleTimeString('en-GB').slice(0, 5)
  return `${date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year })} ${time24}`
}

/** Whether a filter finds the run: each of its words in the folder, the name, the state or the run's id. */
export function findsRun(filter: string, run: RunSummary): boolean {
  const text = [run.id, run.name, run.state, run.run, run.parent].join(' ').toLowerCase()
  return filter
    .toLowerCase()
    .split(/\s+/)
    .every(word => text.includes(word))
}

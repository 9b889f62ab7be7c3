import { element } from '../../../browser/element.ts'
import { bytes, quantity } from '../../../browser/format.ts'
import type { RunRecord, RunSummary } from '../../api/runs.ts'
import { updateChildren } from '../update-children.ts'
import { differingSettings } from './differing-settings.ts'
import { runColumns } from './run-columns.ts'

type Row = readonly [name: string, values: readonly (string | undefined)[]]

/** Colours and names of the compared runs with a button to leave each out, and a column for each: its last figures, and the settings that differ. */
export function comparisonTable(leaveOut: (run: string) => void): {
  legend: HTMLElement
  root: HTMLElement
  show(runs: readonly RunRecord[]): void
} {
  const legend = element('ul', { class: 'run-legend', 'aria-label': 'Compared runs' })
  const root = element('div', { class: 'table compared' })
  legend.addEventListener('click', event => {
    const { run } = (event.target as HTMLElement).dataset
    if (run !== undefined) leaveOut(run)
  })
  return {
    legend,
    root,
    show(runs) {
      const figures = [
        ...runColumns.slice(1).map(({ label, text }): Row => [label, runs.map(run => text(run.summary))]),
        ...trafficRows(runs),
      ]
      const settings = differingSettings(runs.map(({ specification }) => specification))
      updateChildren(
        legend,
        ...runs.map(({ summary }, i) =>
          element('li', { 'data-key': summary.id }, ...nameOf(summary, i), remover(summary)),
        ),
      )
      updateChildren(
        root,
        element(
          'table',
          {},
          element('caption', { class: 'unseen' }, 'Figures of the compared runs, and the settings that differ'),
          element(
            'thead',
            {},
            element(
              'tr',
              {},
              element('td'),
              ...runs.map(({ summary }, i) => element('th', { scope: 'col' }, ...nameOf(summary, i))),
            ),
          ),
          body('Results', figures, runs.length),
          body(settings.length > 0 ? 'Settings that differ' : 'All settings are the same', settings, runs.length),
        ),
      )
    },
  }
}

function remover({ id }: RunSummary): HTMLElement {
  return element('button', { type: 'button', 'data-run': id, 'aria-label': `Leave out ${id}`, title: 'Leave out' }, '×')
}

/** Returns the runs' traffic, from the same curves that the chart draws. */
function trafficRows(runs: readonly RunRecord[]): Row[] {
  return [
    ['Bytes sent', runs.map(({ curves }) => bytes(curves.bytesSent))],
    [`Bytes per ${sharedUnit(runs)}`, runs.map(({ curves }) => quantity(curves.swarm.bytesPerToken.at(-1)))],
  ]
}

/** What all compared runs count their data in. */
export function sharedUnit(runs: readonly RunRecord[]): string {
  const [first = 'token', other] = new Set(runs.map(({ summary }) => summary.unit))
  return other ? 'item' : first
}

function nameOf({ id }: RunSummary, index: number): HTMLElement[] {
  return [runKey(index), element('a', { href: `/run/${encodeURIComponent(id)}/` }, id)]
}

/** The colour of a compared run. */
function runKey(index: number): HTMLElement {
  return element('i', { class: `run-key run-${index}`, 'aria-hidden': 'true' })
}

function body(title: string, rows: readonly Row[], columns: number): HTMLElement {
  return element(
    'tbody',
    {},
    element('tr', {}, element('th', { scope: 'rowgroup', colspan: columns + 1 }, title)),
    ...rows
      .filter(([, values]) => values.some(value => value !== undefined && value !== ''))
      .map(([name, values]) =>
        element(
          'tr',
          {},
          element('th', { scope: 'row' }, name),
          ...values.map(value => element('td', {}, value ?? '–')),
        ),
      ),
  )
}

import { byId, element, setAttributes, setText } from '../../../browser/element.ts'
import { plural } from '../../../browser/format.ts'
import type { RunList, RunSummary } from '../../api/runs.ts'
import { sortedTable } from '../lists/sorted-table.ts'
import { findsRun, runColumns } from './run-columns.ts'
import { MAX_COMPARED } from './runs-link.ts'

export interface RunsListEvents {
  compare(runs: readonly string[]): void
  filter(text: string): void
}

/** All runs of a directory, to filter, sort, open, and choose for a comparison. */
export function runsList({ compare, filter }: RunsListEvents): {
  show(list: RunList | undefined, filter: string): void
  choose(runs: readonly string[]): void
} {
  const nothing = byId('nothing', HTMLElement)
  const chosenText = byId('chosen', HTMLOutputElement)
  const compareButton = byId('compare', HTMLButtonElement)
  const clearButton = byId('clear', HTMLButtonElement)
  const filterInput = byId('filter', HTMLInputElement)
  const chosen = new Set<string>()
  let runs: readonly RunSummary[] | undefined

  const table = sortedTable<RunSummary>(byId('runs', HTMLElement), {
    caption: 'Runs.',
    columns: runColumns.filter(({ key }) => key !== 'parent'), // few have one: it stands beside the name
    order: { by: 'from', descending: true },
    fill(row, { id, name, state, parent }) {
      const cell = row.cells[0]!
      if (cell.childElementCount === 0)
        cell.append(element('input', { type: 'checkbox' }), element('a'), element('small'))
      const [box, open, detail] = cell.children as unknown as [HTMLInputElement, HTMLAnchorElement, HTMLElement]
      box.checked = chosen.has(id)
      box.disabled = !box.checked && chosen.size >= MAX_COMPARED
      setAttributes(box, { 'aria-label': `Compare ${id}` })
      setAttributes(open, { href: `/run/${encodeURIComponent(id)}/` })
      setText(open, id)
      const details = [name !== null && !id.includes(name) && name, parent !== null && `continues ${parent}`]
      setText(detail, details.filter(Boolean).join(', '))
      setAttributes(row, { 'data-id': id, 'data-state': state })
    },
  })

  byId('runs', HTMLElement).addEventListener('change', event => {
    const box = event.target as HTMLInputElement
    const id = box.closest('tr')!.dataset.id!
    if (box.checked) chosen.add(id)
    else chosen.delete(id)
    render()
  })
  compareButton.addEventListener('click', () => compare([...chosen]))
  clearButton.addEventListener('click', () => {
    chosen.clear()
    render()
  })
  filterInput.addEventListener('input', () => {
    filter(filterInput.value)
    render()
  })

  function render(): void {
    const found = (runs ?? []).filter(run => findsRun(filterInput.value, run))
    table.show(found)
    nothing.hidden = found.length > 0
    if (runs) setText(nothing, runs.length === 0 ? 'No run is recorded here yet.' : 'No run matches this filter.')
    compareButton.disabled = chosen.size < 2
    clearButton.disabled = chosen.size === 0
    const full = chosen.size >= MAX_COMPARED ? ', as many as can be compared' : ''
    setText(chosenText, chosen.size === 0 ? 'Choose runs to compare.' : `${plural(chosen.size, 'run')} chosen${full}`)
  }

  return {
    show(list, text) {
      runs = list?.runs
      filterInput.value = text
      render()
    },
    choose(ids) {
      chosen.clear()
      for (const id of ids) chosen.add(id)
      render()
    },
  }
}

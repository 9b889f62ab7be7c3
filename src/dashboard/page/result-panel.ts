import { element, withCode } from '../../browser/element.ts'
import type { TextTable } from '../api/run.ts'

/** A table of results, above everything else. It folds away, to make room for the replay. */
export function resultPanel(
  section: HTMLElement,
  title: string,
): (result: TextTable | undefined, startsOpen?: boolean) => void {
  const content = element('div', { tabindex: 0 })
  const heading = element('summary', {}, title)
  const details = section.appendChild(element('details', {}, heading, content))
  let shown: string | undefined
  return (result, startsOpen = true) => {
    section.hidden = !result
    if (!result || JSON.stringify(result) === shown) return
    if (shown === undefined) details.open = startsOpen
    shown = JSON.stringify(result)
    const titles = element('tr', {}, ...result.titles.map(title => element('th', { scope: 'col' }, title)))
    const rows = result.rows.map(([name = '', ...cells]) =>
      element(
        'tr',
        {},
        element('th', { scope: 'row' }, name),
        ...cells.map((cell, i) => element('td', { 'data-title': result.titles[i + 1] }, cell.replace(' -> ', ' → '))),
      ),
    )
    const table = element('table', {}, element('thead', {}, titles), element('tbody', {}, ...rows))
    content.replaceChildren(table, ...result.notes.map(note => element('p', {}, ...withCode(note))))
  }
}

import { byId, element, withCode } from '../../browser/element.ts'
import type { TextTable } from '../api/run.ts'
import type { PageState } from './page-state.ts'

/** Creates the tables of a run's rounds and of its result. */
export function resultPanels(): (state: PageState) => void {
  const title = "Result: before → after training, on each site's own validation data"
  const showResult = resultPanel(byId('result', HTMLElement), title)
  const showScores = resultPanel(byId('result-distribution', HTMLElement), 'Result: distribution over the sites')
  const showRounds = resultPanel(byId('rounds', HTMLElement), 'Rounds and members')
  return ({ model: { run, time = 0 } }) => {
    // A replay shows the result once it has reached the last step, as the live page did.
    const ended = time >= (run?.lastActive ?? 0) ? run : undefined
    showResult(ended?.result, !ended?.resultDistribution)
    showScores(ended?.resultDistribution)
    showRounds(run?.rounds)
  }
}

/** A table that folds away, to make room for the curves. */
function resultPanel(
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

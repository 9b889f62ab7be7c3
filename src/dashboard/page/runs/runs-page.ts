import { byId, setText } from '../../../browser/element.ts'
import { plural } from '../../../browser/format.ts'
import { themeSwitch } from '../../../browser/theme.ts'
import type { RunList } from '../../api/runs.ts'
import { api } from '../api-client.ts'
import { comparison } from './comparison.ts'
import { formatRunsLink, parseRunsLink } from './runs-link.ts'
import { runsList } from './runs-list.ts'

/** Milliseconds between two looks at what was recorded since. */
const EVERY_MS = 3000

/** The page of a directory with several runs: their list, or the comparison that the address names. */
function runsPage(): void {
  let link = parseRunsLink(location.hash)
  let list: RunList | undefined
  let asking = new AbortController()
  let timer: number | undefined

  const runs = runsList({
    compare: compared => {
      location.hash = formatRunsLink({ ...link, compared }) // an entry of the history: back leads to the list
    },
    filter: filter => {
      link = { ...link, filter }
      history.replaceState(null, '', formatRunsLink(link))
    },
  })
  const compared = comparison(byId('comparison', HTMLElement), id => {
    location.hash = formatRunsLink({ ...link, compared: link.compared.filter(each => each !== id) })
  })

  function show(): void {
    const comparing = link.compared.length > 0
    byId('list', HTMLElement).hidden = byId('filter-label', HTMLElement).hidden = comparing
    byId('comparison', HTMLElement).hidden = !comparing
    byId('all-runs', HTMLElement).hidden = !comparing
    const title = comparing ? `${plural(link.compared.length, 'run')} compared` : `Runs in ${list?.directory ?? '…'}`
    setText(byId('title', HTMLElement), title)
    document.title = `${title} · Murmuration`
    if (!comparing) runs.show(list, link.filter)
  }

  async function look(signal: AbortSignal): Promise<void> {
    if (link.compared.length === 0) {
      list = await api.runs(signal)
    } else {
      const answers = await Promise.allSettled(link.compared.map(id => api.record(id, signal)))
      if (signal.aborted) return
      const records = answers.flatMap(answer => (answer.status === 'fulfilled' ? [answer.value] : []))
      compared.show(records)
      const missing = answers.find(answer => answer.status === 'rejected')
      if (missing) throw missing.reason // the others are shown
    }
    if (!signal.aborted) show()
  }

  /** Looks now, and again as long as the page is open. */
  function follow(): void {
    asking.abort()
    asking = new AbortController()
    const { signal } = asking
    clearTimeout(timer)
    const problem = byId('problem', HTMLElement)
    const looking = document.hidden ? Promise.resolve() : look(signal)
    looking
      .then(
        () => setText(problem, ''),
        (error: unknown) => setText(problem, signal.aborted ? '' : `${error instanceof Error ? error.message : error}`),
      )
      .finally(() => {
        problem.hidden = problem.textContent === ''
        if (!signal.aborted) timer = window.setTimeout(follow, EVERY_MS)
      })
  }

  function go(): void {
    link = parseRunsLink(location.hash)
    if (link.compared.length > 0) runs.choose(link.compared)
    show()
    follow()
  }

  themeSwitch(byId('theme', HTMLSelectElement), () => compared.restyle())
  window.addEventListener('hashchange', go)
  document.addEventListener('visibilitychange', follow)
  go()
}

runsPage()

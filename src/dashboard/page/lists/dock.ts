import { byId } from '../../../browser/element.ts'
import type { Attention } from '../attention.ts'
import { hostedShards } from '../hosted-shards.ts'
import type { Tab } from '../link-state.ts'
import { type PageState, type Store, selectedPeer } from '../page-state.ts'
import { foundBy } from '../picture-of.ts'
import { feedOf, known } from '../questions.ts'
import { momentOf, peerNames, unitOf } from '../swarm-model.ts'
import { tabs } from '../tabs.ts'
import { type AlertsEvents, alertsList } from './alerts-list.ts'
import { eventFeed } from './event-feed.ts'
import { overviewPanel } from './overview-panel.ts'
import { peersTable } from './peers-table.ts'
import { runPanel } from './run-panel.ts'

/** The search field appears from this many peers on. */
const MANY_PEERS = 9

/** The lists below the graph, with their tabs and the search for peers. */
interface Dock {
  show(state: PageState, attention: Attention): void
  /** Opens a list, and moves the keyboard's focus there. */
  turnTo(tab: Tab): void
}

export function dock(store: Store, events: AlertsEvents): Dock {
  const showTab = tabs(byId('tabs', HTMLElement), tab => store.go({ tab: tab as Tab }))
  const table = peersTable(byId('peers', HTMLElement), events.peer)
  const showOverview = overviewPanel(byId('overview', HTMLElement), events.peer)
  const showFeed = eventFeed(byId('events', HTMLElement))
  const showRun = runPanel(byId('run', HTMLElement))
  const showAlerts = alertsList(
    {
      pane: byId('alerts', HTMLElement),
      count: byId('alert-count', HTMLElement),
      announcements: byId('announcements', HTMLElement),
    },
    events,
  )
  const turnTo = (tab: Tab) => {
    store.go({ tab })
    showTab(tab) // A hidden pane cannot take the focus.
    byId(tab, HTMLElement).focus()
  }
  document.querySelector('.skip')?.addEventListener('click', event => {
    event.preventDefault() // Its fragment would replace the page's own.
    turnTo('peers')
  })
  const search = byId('search', HTMLInputElement)
  search.addEventListener('input', () => store.go({ search: search.value, tab: undefined }))
  search.addEventListener('keydown', event => {
    const [first] = foundBy(store.state.model, search.value) ?? []
    if (event.key === 'Enter' && first !== undefined) events.peer(first)
  })

  return {
    turnTo,
    show(state, attention) {
      const { model, link } = state
      byId('search-field', HTMLElement).hidden = model.peers.size < MANY_PEERS && link.search === ''
      if (search.value !== link.search) search.value = link.search
      byId('tab-overview', HTMLElement).hidden = !model.overview
      showTab(openTab(state))
      table.show(model.peers.values(), {
        ...momentOf(model),
        parts: hostedShards(model),
        statusOf: attention.statusOf,
        selected: selectedPeer(state),
        search: link.search,
      })
      showOverview(model.overview, unitOf(model))
      showFeed(feedOf(state), peerNames(model))
      showAlerts(attention, known(state, 'alerts'), model.time ?? 0)
      showRun(model.run)
    },
  }
}

/** A large swarm opens on its distribution, unless the reader has turned to something else. */
function openTab({ link: { tab, search }, model }: PageState): Tab {
  const wanted = tab ?? (search === '' ? 'overview' : 'peers')
  return wanted === 'overview' && !model.overview ? 'peers' : wanted
}

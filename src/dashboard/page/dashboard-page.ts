import { byId, setAttributes, setText } from '../../browser/element.ts'
import { themeSwitch } from '../../browser/theme.ts'
import { Acknowledged } from './acknowledged.ts'
import { type Attention, attentionOf } from './attention.ts'
import { showChatLink } from './chat-link.ts'
import { showConnection } from './connection-status.ts'
import { curvesPanel } from './curves/curves-panel.ts'
import { methodText } from './figures.ts'
import { followStream } from './follow-stream.ts'
import { graphPanel } from './graph-panel.ts'
import { joinCard } from './join-card.ts'
import { linkMemory } from './link-memory.ts'
import { formatLink } from './link-state.ts'
import { dock } from './lists/dock.ts'
import { loadAnswers } from './loader.ts'
import { type PageState, phaseOf, Store, selectedPeer } from './page-state.ts'
import { isSettled, known } from './questions.ts'
import { resultPanels } from './result-panel.ts'
import { peerNames } from './swarm-model.ts'
import { timeBar } from './time-bar.ts'
import { tabTitle, type VerdictEvents, verdict } from './verdict.ts'
import { vitals } from './vitals.ts'

/** While time passes, lists are redrawn at most this often, in milliseconds, so that they can be read. */
const LISTS_MS = 1000

/** Starts the dashboard's page. Each panel draws from the store's state, and puts the reader's actions back into it. */
export function dashboardPage(): void {
  const memory = linkMemory(link => store.update({ link, playing: false }))
  const store = new Store(memory.read())
  const acknowledged = new Acknowledged(() => store.go({}))
  const events: VerdictEvents = {
    peer: id => store.go({ selection: { kind: 'peer', id } }),
    alerts: () => lists.turnTo('alerts'),
    acknowledge: alerts => acknowledged.add(alerts),
    undo: alerts => acknowledged.remove(alerts),
  }
  const graph = graphPanel(store)
  const lists = dock(store, events)
  const curves = curvesPanel(byId('curves', HTMLElement))
  const showVitals = vitals(byId('vitals', HTMLElement))
  const showJoin = joinCard(byId('join', HTMLButtonElement))
  const showVerdict = verdict(byId('verdict', HTMLElement), byId('cause', HTMLElement), events)
  const showResults = resultPanels()
  const showTime = timeBar(store)
  let frame = 0
  let listed = { view: '', at: 0 }

  /** Schedules a redraw, so that many messages cause only one painting. */
  function refresh(): void {
    document.body.removeAttribute('data-settled')
    if (frame === 0) frame = requestAnimationFrame(draw)
  }

  function draw(now: number): void {
    frame = 0
    const { state } = store
    const { model } = state
    const attention = attentionOf(model, id => acknowledged.has(id))
    document.title = tabTitle(model.run?.title, attention.health)
    setText(byId('title', HTMLElement), model.run?.title ?? 'Murmuration')
    setText(byId('method', HTMLElement), methodText(model.run, model.totals))
    showConnection(state)
    showChatLink(model.run)
    showJoin(model.run)
    showVerdict(attention, model.time ?? 0, peerNames(model))
    showResults(state)
    showVitals(model)
    showTime(state)
    graph.show(state, attention)
    const view = viewOf(state, attention)
    if (phaseOf(state) !== 'paused' && view === listed.view && now - listed.at < LISTS_MS) return
    listed = { view, at: now }
    graph.showCards(state)
    lists.show(state, attention)
    curves.show(model, known(state, 'curves'), { atEnd: state.link.at === undefined, selected: selectedPeer(state) })
    memory.write(state.link)
    setAttributes(document.body, { 'data-settled': isSettled(state) })
  }

  themeSwitch(byId('theme', HTMLSelectElement), () => {
    graph.restyle()
    curves.restyle()
  })
  store.listen(refresh)
  followStream(store, graph.pulse)
  loadAnswers(store)
  refresh()
  // This draws the lists that had to wait.
  setInterval(refresh, LISTS_MS)
}

/** Names what the lists show apart from the passing of time. When it changes, they are redrawn at once. */
function viewOf(state: PageState, { acknowledged }: Attention): string {
  const { link, model } = state
  const arrived = (['curves', 'feed', 'alerts', 'peer'] as const).map(name => known(state, name) !== undefined)
  const address = formatLink({ ...link, at: undefined })
  return [address, phaseOf(state), model.stream, model.peers.size, acknowledged.length, arrived].join()
}

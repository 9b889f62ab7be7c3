import { byId, setText } from '../../browser/element.ts'
import type { Exchange } from '../api/exchange.ts'
import type { Attention } from './attention.ts'
import { isColourBy, measures } from './colour-by.ts'
import { detailCard } from './detail-card.ts'
import { coveredBy } from './graph/covered.ts'
import { listenToGraph } from './graph/graph-input.ts'
import { type GraphEvents, graphView, type Pointed } from './graph/graph-view.ts'
import { PULSES } from './graph/pulses.ts'
import { isOfBootstrapNode } from './graph/target.ts'
import { legend } from './legend.ts'
import { type PageState, type Store, selectedPeer } from './page-state.ts'
import { foundBy, pictureOf, summaryOf } from './picture-of.ts'
import { pointedCard } from './pointed-card.ts'
import { known } from './questions.ts'

/** The graph with its controls, its legend and its cards. */
interface GraphPanel {
  show(state: PageState, attention: Attention): void
  /** Draws the cards, whose text must not change too often to be read. */
  showCards(state: PageState): void
  /** Shows exchanges as pulses, spread over some milliseconds. */
  pulse(exchanges: readonly Exchange[], spanMs: number): void
  restyle(): void
}

export function graphPanel(store: Store): GraphPanel {
  const motion = matchMedia('(prefers-reduced-motion: reduce)')
  const sky = byId('sky', HTMLElement)
  const covering = {
    colours: byId('colour-by', HTMLElement),
    legend: byId('legend', HTMLElement),
    card: byId('detail', HTMLElement),
  }
  const showPointed = pointedCard(byId('hover-card', HTMLElement), byId('graph-focus', HTMLElement))
  const showLegend = legend(covering.legend)
  const detail = detailCard(covering.card, selection => {
    store.go({ selection })
    if (!selection) sky.focus()
  })
  let pointed: Pointed | undefined
  const events: GraphEvents = {
    selected: target => store.go({ selection: target && isOfBootstrapNode(target) ? undefined : target }),
    pointed(next) {
      const moved = next?.target !== pointed?.target
      pointed = next
      showPointed(store.state.model, pointed, selectedPeer(store.state), moved)
    },
  }
  const canvases = { swarm: byId('swarm', HTMLCanvasElement), exchanges: byId('exchanges', HTMLCanvasElement) }
  const graph = graphView({ sky, ...canvases }, events, () => motion.matches)

  listenToGraph(sky, graph, events)
  byId('zoom-in', HTMLElement).addEventListener('click', () => graph.zoom(1.4))
  byId('zoom-out', HTMLElement).addEventListener('click', () => graph.zoom(1 / 1.4))
  byId('zoom-fit', HTMLElement).addEventListener('click', () => graph.fitAll())
  covering.colours.addEventListener('change', event => {
    const { value } = event.target as HTMLInputElement
    if (isColourBy(value)) store.go({ colourBy: value })
  })
  const observer = new ResizeObserver(() => graph.setMargins(coveredBy(sky, covering)))
  for (const each of [sky, ...Object.values(covering)]) observer.observe(each)

  return {
    show(state, attention) {
      const { model, link } = state
      const picture = pictureOf(model, attention, link.colourBy)
      graph.show(picture)
      graph.emphasise(link.selection, foundBy(model, link.search))
      showLegend(link.colourBy, graph.scene.domain, picture)
      setText(byId('graph-summary', HTMLElement), summaryOf(model, picture))
      offerColours(covering.colours, state)
    },
    showCards(state) {
      detail.show(state.model, state.link.selection, known(state, 'peer'))
      showPointed(state.model, pointed, selectedPeer(state), false)
    },
    pulse(exchanges, spanMs) {
      const first = exchanges[0]!.time
      const span = Math.max(1, exchanges.at(-1)!.time - first)
      for (const { kind, from, to, outcome, time } of exchanges)
        graph.pulse(from, to, outcome === 'ok' ? PULSES[kind] : 'failed', (spanMs * (time - first)) / span)
    },
    restyle: () => graph.restyle(),
  }
}

/** Offers only the measures that some peer has for colouring the graph. */
function offerColours(choices: HTMLElement, { model, link }: PageState): void {
  for (const radio of choices.querySelectorAll('input')) {
    const measure = measures[radio.value as keyof typeof measures]
    radio.checked = radio.value === link.colourBy
    const isUnknown = measure !== undefined && [...model.peers.values()].every(peer => measure.value(peer) === null)
    radio.parentElement!.hidden = isUnknown && !radio.checked
  }
}

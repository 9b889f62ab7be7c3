import { setText } from '../../browser/element.ts'
import { connectionFacts, type Facts, peerFacts } from './facts.ts'
import type { Pointed } from './graph/graph-view.ts'
import { hoverCard } from './graph/hover-card.ts'
import { connectionKey } from './graph/picture.ts'
import { isOfBootstrapNode } from './graph/target.ts'
import { momentOf, peerNames, type SwarmModel } from './swarm-model.ts'

/** How many facts are shown on hover; the card of the selected peer has all. */
const BRIEF = 9

const BOOTSTRAP_FACTS: Facts = [
  ['Does', 'tells a new peer where the others are'],
  ['Holds', 'no data and no parameters'],
]

/**
 * Describes what the pointer or the keyboard is on in the graph: in a card beside it, and in words for screen readers.
 * @param words the element that screen readers read out as it changes
 */
export function pointedCard(
  card: HTMLElement,
  words: HTMLElement,
): (model: SwarmModel, pointed: Pointed | undefined, selected: string | undefined, announce: boolean) => void {
  const hover = hoverCard(card)
  return (model, pointed, selected, announce) => {
    if (!pointed) {
      hover.hide()
      return
    }
    const { target, place } = pointed
    const now = model.time ?? 0
    if (isOfBootstrapNode(target)) {
      hover.show('Bootstrap node', BOOTSTRAP_FACTS, place)
      if (announce) setText(words, ['Bootstrap node', ...BOOTSTRAP_FACTS.map(fact => fact.join(' '))].join(', '))
      return
    }
    if (target.kind === 'peer') {
      const peer = model.peers.get(target.id)
      if (!peer) return
      const facts = peerFacts(peer, momentOf(model)).slice(0, BRIEF)
      // The selected peer's card shows all of this already.
      if (target.id === selected) hover.hide()
      else hover.show(peer.name, facts, place)
      if (announce) setText(words, [peer.name, ...facts.map(fact => fact.join(' '))].join(', '))
      return
    }
    const edge = model.edges.get(connectionKey(target.a, target.b))
    if (!edge) return
    const nameOf = peerNames(model)
    hover.show(`${nameOf(target.a)} ↔ ${nameOf(target.b)}`, connectionFacts(edge, now), place)
  }
}

import { element } from '../../../browser/element.ts'
import type { Facts } from '../facts.ts'
import type { Place } from './target.ts'

/** Pixels between the place and the card. */
const GAP = 14

/** A card beside what the pointer or the keyboard is on. */
export function hoverCard(card: HTMLElement): {
  show(title: string, facts: Facts, place: Place): void
  hide(): void
} {
  let shown = ''
  return {
    show(title, facts, { x, y, slope }) {
      const next = JSON.stringify([title, facts])
      if (next !== shown) {
        shown = next
        card.replaceChildren(element('h2', {}, title), factList(facts))
      }
      card.hidden = false
      const sky = card.parentElement!
      const { offsetWidth: width, offsetHeight: height } = card
      const below = slope > 0 ? y - GAP < height : y + GAP + height < sky.clientHeight
      const right = slope === 0 ? x + GAP + width < sky.clientWidth : slope < 0 === below
      const left = Math.min(right ? x + GAP : x - GAP - width, sky.clientWidth - width - 4)
      const top = Math.min(below ? y + GAP : y - GAP - height, sky.clientHeight - height - 4)
      card.style.transform = `translate(${Math.max(4, left)}px, ${Math.max(4, top)}px)`
    },
    hide() {
      card.hidden = true
    },
  }
}

export function factList(facts: Facts): HTMLElement {
  return element('dl', {}, ...facts.flatMap(([name, text]) => [element('dt', {}, name), element('dd', {}, text)]))
}

import { byId, element } from '../element.ts'
import type { Conversation } from './conversation.ts'
import { type TurnEvents, type TurnState, type TurnView, turnView } from './turn-view.ts'

/** The page scrolls along with new text while the visitor is within this many pixels of its end. */
const NEAR = 120

/** Shows all turns of the conversation, one below the other. `last` is the state of the last turn. */
export function threadView(events: TurnEvents): { show(conversation: Conversation, last: TurnState): void } {
  const place = byId('thread', HTMLElement)
  const unread = element('p', { class: 'unread' }, 'The model reads only what follows.')
  const views: TurnView[] = []
  return {
    show({ turns, from }, last) {
      const page = document.documentElement
      const follow = turns.length > views.length || page.scrollHeight - innerHeight - scrollY < NEAR
      for (const view of views.splice(turns.length)) view.element.remove()
      while (views.length < turns.length) views.push(turnView(events))
      for (const [i, turn] of turns.entries()) {
        views[i]!.show(turn, i === turns.length - 1 ? last : 'past')
        if (!views[i]!.element.isConnected) place.append(views[i]!.element)
      }
      if (from > 0 && from < turns.length) views[from]!.element.before(unread)
      else unread.remove()
      if (follow) scrollTo({ top: page.scrollHeight })
    },
  }
}

import { element, withCode } from '../../../browser/element.ts'
import { clock } from '../../../browser/format.ts'
import type { FeedEntry } from '../../api/feed.ts'

/** What happened, newest first. Lines that stay are left alone. */
export function eventFeed(
  pane: HTMLElement,
): (entries: readonly FeedEntry[] | undefined, nameOf: (peer: string) => string) => void {
  const list = element('ol', { class: 'feed', 'aria-label': 'Events, newest first' })
  const nothing = element('p', {}, 'Nothing has happened yet.')
  pane.append(list, nothing)
  const lines = new Map<string, HTMLLIElement>()
  return (given, nameOf) => {
    const entries = given ?? []
    const keyOf = ({ id, peer, text }: FeedEntry) => `${id} ${nameOf(peer)} ${text}`
    const wanted = new Set(entries.map(keyOf))
    for (const [id, line] of lines) {
      if (wanted.has(id)) continue
      line.remove()
      lines.delete(id)
    }
    let before: Element | null = list.firstElementChild
    for (const entry of entries) {
      const known = lines.get(keyOf(entry))
      if (known && known === before) {
        before = before.nextElementSibling
        continue
      }
      const line = known ?? newLine(entry, nameOf)
      lines.set(keyOf(entry), line)
      list.insertBefore(line, before)
    }
    nothing.hidden = given?.length !== 0
  }
}

function newLine(entry: FeedEntry, nameOf: (peer: string) => string): HTMLLIElement {
  const time = element('time', { datetime: new Date(entry.time).toISOString() }, clock(entry.time))
  const sign = entry.level === 'warning' ? '⚠ ' : ''
  const who = element('span', { class: 'who' }, nameOf(entry.peer))
  return element(
    'li',
    { class: entry.level, 'data-kind': entry.kind },
    time,
    who,
    element('span', {}, ...withCode(sign + entry.text)),
  )
}

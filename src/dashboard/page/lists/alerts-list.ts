import { element, setText, withCode } from '../../../browser/element.ts'
import { dayTime, duration, plural } from '../../../browser/format.ts'
import type { Alert, AlertHistory, AlertKind, PastAlert } from '../../api/alert.ts'
import type { Attention } from '../attention.ts'
import { updateChildren } from '../update-children.ts'

const titles: Readonly<Record<AlertKind, string>> = {
  'loss-stagnating': 'Loss stagnates',
  'loss-diverged': 'Loss diverged',
  'loss-spike': 'Loss spike',
  overfitting: 'Overfitting',
  'served-badly': 'Site served badly',
  'staleness-high': 'Stale exchanges',
  'exchange-success-low': 'Exchanges fail',
  'round-trip-slow': 'Slow exchanges',
  'memory-high': 'Low memory',
  'peer-warning': 'Warning',
  'peer-lost': 'Peer lost',
}

export interface AlertsElements {
  readonly pane: HTMLElement
  /** The count beside the tab's name. */
  readonly count: HTMLElement
  /** The element that screen readers read out as it changes. */
  readonly announcements: HTMLElement
}

export interface AlertsEvents {
  peer(id: string): void
  acknowledge(alerts: readonly string[]): void
  undo(alerts: readonly string[]): void
}

/** Alerts that stand, which the reader can acknowledge, then those that ended. New ones are announced. */
export function alertsList(
  { pane, count, announcements }: AlertsElements,
  events: AlertsEvents,
): (attention: Attention, history: AlertHistory | undefined, now: number) => void {
  const list = element('ul', { class: 'alerts' })
  const nothing = element(
    'p',
    {},
    'No alerts so far. What goes wrong appears here, and stays with its times once it is over.',
  )
  pane.append(list, nothing)
  let standing = new Set<string>()
  list.addEventListener('click', event => {
    const { action, id } = (event.target as HTMLElement).dataset
    if (id === undefined) return
    if (action === 'peer') events.peer(id)
    else if (action === 'acknowledge') events.acknowledge([id])
    else if (action === 'undo') events.undo([id])
  })

  function announce(alerts: readonly Alert[]): void {
    const fresh = alerts.filter(alert => !standing.has(alert.id))
    standing = new Set(alerts.map(({ id }) => id))
    if (fresh.length > 3) setText(announcements, plural(fresh.length, 'new alert'))
    else if (fresh.length > 0) setText(announcements, fresh.map(({ message }) => `Alert: ${message}`).join('. '))
  }

  return (attention, history, now) => {
    const { alerts, acknowledged } = attention
    announce(alerts)
    count.hidden = alerts.length === 0
    setText(count, String(alerts.length))
    const rows = [
      ...alerts.map(alert => row(alert, `since ${dayTime(alert.since, now)}`, 'acknowledge')),
      ...acknowledged.map(alert => row(alert, `since ${dayTime(alert.since, now)}, acknowledged`, 'undo')),
      ...(history?.alerts ?? []).flatMap(alert => (alert.until === null ? [] : row(alert, lasted(alert, now)))),
    ]
    nothing.hidden = rows.length > 0 || !history
    updateChildren(list, ...rows)
  }
}

function row(alert: Alert, when: string, action?: 'acknowledge' | 'undo'): HTMLElement {
  const button = (name: string, text: string, id: string) =>
    element('button', { type: 'button', 'data-action': name, 'data-id': id }, text)
  return element(
    'li',
    // The history may be of another moment, and then lists an alert that also stands. Keys must be unique.
    { class: action === 'acknowledge' ? alert.level : 'over', 'data-key': action && alert.id },
    element('strong', {}, titles[alert.kind] ?? alert.kind),
    element('span', { class: 'when' }, when),
    element('span', { class: 'message' }, ...withCode(alert.message)),
    ...(alert.peer === null ? [] : [button('peer', 'Show peer', alert.peer)]),
    ...(action ? [button(action, action === 'undo' ? 'Undo' : 'Acknowledge', alert.id)] : []),
  )
}

function lasted({ since, until }: PastAlert, now: number): string {
  const end = until ?? now
  return `${dayTime(since, now)} to ${dayTime(end, now)} (${duration(end - since)})`
}

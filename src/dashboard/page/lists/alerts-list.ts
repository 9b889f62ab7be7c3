import { element, setText, withCode } from '../../../browser/element.ts'
import { dayTime, duration, plural } from '../../../browser/format.ts'
import type { Alert, AlertKind, PastAlert } from '../../api/alert.ts'
import { api } from '../api-client.ts'
import type { Attention } from '../attention.ts'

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
  'consensus-distance-growing': 'Consensus distance grows',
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
): (attention: Attention, now: number) => void {
  const list = element('ul', { class: 'alerts' })
  const nothing = element('p')
  pane.append(list, nothing)
  const history = alertHistory()
  let standing = new Set<string>()
  let shown = ''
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

  return (attention, now) => {
    const { alerts, acknowledged } = attention
    announce(alerts)
    count.hidden = alerts.length === 0
    setText(count, String(alerts.length))
    const ended = history([...alerts, ...acknowledged], now)
    const next = JSON.stringify([alerts, acknowledged, ended])
    if (next === shown) return
    shown = next
    list.replaceChildren(
      ...alerts.map(alert => row(alert, `since ${dayTime(alert.since, now)}`, 'acknowledge')),
      ...acknowledged.map(alert => row(alert, `since ${dayTime(alert.since, now)}, acknowledged`, 'undo')),
      ...ended.map(alert => row(alert, lasted(alert, now))),
    )
    nothing.hidden = list.childElementCount > 0
    setText(nothing, 'No alerts so far. What goes wrong appears here, and stays with its times once it is over.')
  }
}

function row(alert: Alert, when: string, action?: 'acknowledge' | 'undo'): HTMLElement {
  const button = (name: string, text: string, id: string) =>
    element('button', { type: 'button', 'data-action': name, 'data-id': id }, text)
  return element(
    'li',
    { class: action === 'acknowledge' ? alert.level : 'over' },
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

/** The alerts that ended by a moment. They are requested again whenever one begins or ends, or another moment is sought. */
function alertHistory(): (standing: readonly Alert[], now: number) => readonly PastAlert[] {
  const never = new AbortController().signal
  let ended: readonly PastAlert[] = []
  let asked: string | undefined
  let askedAt = 0
  return (standing, now) => {
    const ids = standing.map(({ id }) => id).join()
    if (ids !== asked || now < askedAt) {
      asked = ids
      askedAt = now
      api.alerts(now, never).then(
        ({ alerts }) => {
          if (asked === ids) ended = alerts.filter(({ until }) => until !== null)
        },
        () => {
          asked = undefined // again with the next message: the connection status shows whether the server answers
        },
      )
    }
    return ended
  }
}

import { element, setAttributes, setMessage, setText } from '../../browser/element.ts'
import { dayTime, plural } from '../../browser/format.ts'
import type { Health } from '../api/health.ts'
import type { Attention } from './attention.ts'

export interface VerdictEvents {
  /** Shows a peer that the verdict is about. */
  peer(id: string): void
  /** Shows all alerts. */
  alerts(): void
  acknowledge(alerts: readonly string[]): void
  undo(alerts: readonly string[]): void
}

/** The most peers that the verdict names. The others are in the list of alerts. */
const MAX_NAMED = 3

/**
 * Creates the line on top of the page that says whether the swarm is healthy, or what is wrong and since when, with a
 * link to each peer concerned.
 */
export function verdict(
  root: HTMLElement,
  cause: HTMLElement,
  events: VerdictEvents,
): (attention: Attention, now: number, nameOf: (peer: string) => string) => void {
  const headline = element('button', { type: 'button', class: 'headline' })
  const named = element('span', { class: 'named' })
  const acknowledge = element(
    'button',
    { type: 'button', title: 'Stop showing it as a problem in this browser' },
    'Acknowledge',
  )
  const undo = element('button', { type: 'button' })
  const resume = element('span', { hidden: '' }, 'To resume, repeat each peer’s start or join command.')
  root.append(headline, resume, named, acknowledge, undo)
  let shown: Attention | undefined
  const idsOf = (alerts: Attention['alerts'] = []) => alerts.map(({ id }) => id)
  headline.addEventListener('click', () => {
    const [only, ...others] = shown?.alerts ?? []
    if (only?.peer && others.length === 0) events.peer(only.peer)
    else events.alerts()
  })
  named.addEventListener('click', event => {
    const { peer } = (event.target as HTMLElement).dataset
    if (peer !== undefined) events.peer(peer)
  })
  acknowledge.addEventListener('click', () => events.acknowledge(idsOf(shown?.alerts)))
  undo.addEventListener('click', () => events.undo(idsOf(shown?.acknowledged)))

  return (attention, now, nameOf) => {
    shown = attention
    const { health, alerts, acknowledged } = attention
    setAttributes(root, { 'data-level': health.level, 'data-acknowledged': acknowledged.length > 0 })
    setMessage(headline, health.sentence.replace('{since}', dayTime(health.since ?? now, now)))
    // The headline says what any other alert is about, but a warning can be about anything.
    cause.hidden = alerts[0]?.kind !== 'peer-warning'
    setMessage(cause, cause.hidden ? '' : alerts[0]!.message)
    const concerned = [...new Set(alerts.flatMap(({ peer }) => peer ?? []))]
    const names = concerned.length > 1 ? concerned.slice(0, MAX_NAMED) : []
    if (names.map(nameOf).join('') !== named.textContent) {
      named.replaceChildren(...names.map(id => element('button', { type: 'button', 'data-peer': id }, nameOf(id))))
    }
    resume.hidden = !health.sentence.startsWith('Stopped')
    acknowledge.hidden = alerts.length === 0
    undo.hidden = acknowledged.length === 0
    setText(undo, `${plural(acknowledged.length, 'alert')} acknowledged. Undo`)
  }
}

/** Returns the tab's title. A problem comes first, without its time: a background tab shows only the first words. */
export function tabTitle(run: string | undefined, { sentence, since }: Health): string {
  const problem = since === null ? undefined : sentence.replace(/ (?:at|since) \{since\}/, '')
  const parts = problem === undefined ? [run, 'Murmuration'] : [problem, run ?? 'Murmuration']
  return parts.filter(part => part !== undefined).join(' · ')
}

import { byId, setText } from '../../browser/element.ts'
import { ago, bytes, count, loss, percent, whole } from '../../browser/format.ts'
import type { Progress } from '../api/page-protocol.ts'
import { showFigures } from './figure-list.ts'
import type { LossPoint } from './loss-history.ts'
import type { PageState } from './page-state.ts'
import { hourlyBytes } from './traffic.ts'

/** Kinds of models that a page can chat with. */
const WRITING: ReadonlySet<string> = new Set(['gpt', 'llama'])

/** What this device has done, and how far the swarm is. */
export function showWork({ session: { state, run, progress, losses, sample } }: PageState): void {
  const isShown = progress !== undefined && state !== 'ready'
  byId('work', HTMLElement).hidden = !isShown
  // The chat loads its model from the server, which is known to be there only while this device trains.
  byId('chat', HTMLElement).hidden = state !== 'training' || !WRITING.has(run?.model.kind ?? '')
  if (!progress) return
  showFigures(byId('figures', HTMLDListElement), figuresOf(progress))
  showCurve(losses)
  byId('sample', HTMLElement).hidden = sample === undefined
  setText(byId('sample-text', HTMLElement), sample ?? '')
}

function figuresOf({ tally, tokensPerSecond }: Progress): Parameters<typeof showFigures>[1] {
  const { steps, tokens, othersTokens, exchanges, trafficBytes } = tally
  const hourly = hourlyBytes(tally)
  return [
    ['Your share', percent(tokens === 0 ? 0 : tokens / (tokens + othersTokens)), 'of all work'],
    ['Steps', whole(steps), `${count(tokensPerSecond)} tokens/s`],
    ['Exchanges', whole(exchanges), 'with others'],
    ['Traffic', bytes(trafficBytes), hourly === undefined ? 'so far' : `${bytes(hourly)} an hour`],
  ]
}

function showCurve(losses: readonly LossPoint[]): void {
  byId('loss', HTMLElement).hidden = losses.length < 2
  const [first, last] = [losses.at(0), losses.at(-1)]
  if (!first || !last) return
  const curve = byId('curve', SVGSVGElement)
  curve.querySelector('polyline')!.setAttribute('points', pointsOf(losses))
  curve.setAttribute('aria-label', `From ${loss(first.loss)} to ${loss(last.loss)}`)
  setText(byId('loss-now', HTMLElement), loss(last.loss))
  setText(byId('loss-from', HTMLElement), ago(first.at, last.at))
}

/** Places the losses in a square of 100, with time to the right and the highest loss at the top. */
function pointsOf(losses: readonly LossPoint[]): string {
  const [from, to] = [losses[0]!.at, losses.at(-1)!.at]
  const values = losses.map(point => point.loss)
  const [low, high] = [Math.min(...values), Math.max(...values)]
  const part = (value: number, from: number, to: number) => (to > from ? (value - from) / (to - from) : 0.5)
  return losses
    .map(({ at, loss }) => `${(100 * part(at, from, to)).toFixed(2)},${(100 - 100 * part(loss, low, high)).toFixed(2)}`)
    .join(' ')
}

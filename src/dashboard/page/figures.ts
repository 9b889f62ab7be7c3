import { bytes, count, duration, loss, percent, plural, quantity, score, whole } from '../../browser/format.ts'
import type { RunInfo } from '../api/run.ts'
import type { EdgeState, PeerState, Totals } from '../api/state.ts'

/** The names and values that the page and the terminal both show. This module must therefore use neither the DOM nor Node. */

export interface Figure {
  readonly title: string
  readonly value: string
  readonly note: string
}

export type FigureName =
  | 'loss'
  | 'validationLoss'
  | 'metric'
  | 'step'
  | 'timeLeft'
  | 'slowest'
  | 'peers'
  | 'tokensPerSecond'
  | 'consensusDistance'
  | 'exchanges'
  | 'staleness'
  | 'bytesPerToken'
  | 'trainingShare'

/** Returns the swarm's figures. One that does not apply to the run, or is not known yet, is undefined. */
export function swarmFigures(totals: Totals): Record<FigureName, Figure | undefined> {
  const { unit, exchanges, staleness, live, lost, left } = totals
  const [metric] = totals.metrics ?? []
  const isOver = live === 0 && left > 0
  const missing = [lost > 0 && `${lost} lost`, left > 0 && !isOver && `${left} left`].filter(Boolean).join(', ')
  const amount = count(totals.tokens)
  const sample = totals.isSample ? 'a sample: ' : ''
  return {
    loss: figure('loss', totals.loss, loss, 'training'),
    validationLoss: change('validation loss', totals.firstValidationLoss, totals.validationLoss, loss),
    metric:
      metric &&
      change(metricTitle(metric.name, unit === 'token'), metric.first, metric.last, metricFormat(metric.name)),
    step: figure('step', totals.step, whole, progressNote(totals)),
    timeLeft: figure(
      'time left',
      totals.millisecondsLeft || null,
      duration,
      totals.done === null ? '' : `${Math.floor(100 * totals.done)}% done`,
    ),
    slowest: slowestFigure(totals),
    peers: figure('peers', isOver ? left + lost : live, whole, missing || (live > 1 ? 'all live' : '')),
    tokensPerSecond: isOver
      ? figure(`${unit}s/s`, totals.meanTokensPerSecond, count, `mean; ${amount} in all`)
      : figure(`${unit}s/s`, totals.tokens > 0 ? totals.tokensPerSecond : null, count, `${amount} so far`),
    consensusDistance: figure(
      'consensus distance',
      totals.consensusDistance,
      quantity,
      totals.isBeforeFinalMean ? 'before the final mean' : 'RMS per parameter',
    ),
    exchanges: figure(
      'exchanges',
      exchanges.tried > 0 ? exchanges.ok / exchanges.tried : null,
      percent,
      `${sample}${count(exchanges.ok)} of ${count(exchanges.tried)}`,
    ),
    staleness: figure(
      'staleness',
      exchanges.ok > 0 ? staleness.p50 : null,
      quantity,
      `p95 ${staleness.p95}, max ${staleness.max}`,
    ),
    bytesPerToken: figure(
      `bytes per ${unit}`,
      totals.bytesPerToken,
      quantity,
      sample ? sample + bytes(totals.bytesSent) : `${bytes(totals.bytesSent)} sent`,
    ),
    trainingShare: figure('time training', totals.trainingShare, percent, waitingNote(totals)),
  }
}

type Maybe = number | null | undefined

function figure(title: string, value: Maybe, format: (value: number) => string, note: string): Figure | undefined {
  return value === null || value === undefined ? undefined : { title, value: format(value), note }
}

function change(title: string, first: Maybe, last: Maybe, format: (value: Maybe) => string): Figure | undefined {
  return figure(title, last, format, format(first ?? last) === format(last) ? '' : `from ${format(first)}`)
}

function slowestFigure({ slowest, holdUp }: Totals): Figure | undefined {
  if (slowest) return { title: 'slowest', value: slowest.name, note: slowest.reason }
  if (holdUp?.isSevere) return { title: 'slowest', value: 'network', note: 'no link stands out' }
  return slowest === null ? { title: 'slowest', value: 'none', note: 'similar speeds' } : undefined
}

/** Whether a live peer makes no steps, although it has begun to train. */
export const isWaiting = ({ state, account }: PeerState): boolean =>
  state === 'lingering' || (state === 'training' && account?.isIdle === true)

/** Returns a live peer's speed while it computes. Sites that wait for each other have the same throughput. */
export function speedOf({ tokens, tokensPerSecond, account }: PeerState): number | null {
  return tokensPerSecond !== null && tokens > 0 && account ? account.speed : tokensPerSecond
}

/** Names the main cause of waiting. There is room for one; a peer's card has both. */
function waitingNote({ waitingShares: shares }: Totals): string {
  if (!shares || Math.max(shares.network, shares.sites) < 0.01) return 'of wall time'
  return shares.network > shares.sites ? `${percent(shares.network)} network` : `${percent(shares.sites)} for sites`
}

function progressNote({ totalSteps, totalTokens, done, unit }: Totals): string {
  if (totalTokens !== null) return `${Math.floor(100 * (done ?? 0))}% of ${count(totalTokens)} ${unit}s`
  return totalSteps === null ? '' : `of ${whole(totalSteps)}`
}

/** The step from which on a peer that left has finished: any, once all tokens of the run are spent. */
export function finalStepOf({ totalSteps, totalTokens, done }: Totals): number {
  if (totalTokens !== null && done === 1) return 0
  return totalSteps ?? Number.POSITIVE_INFINITY
}

/** Returns a peer's step, or null if the peer is known only from other peers' records, and these have no step of it. */
export function knownStepOf({ known, isOutOfSight, step }: PeerState): number | null {
  return step === 0 && (known === 'partners' || isOutOfSight) ? null : step
}

/** Whether a peer that counts as left went at the run's end. */
export const leftAtEnd = ({ step, hasFinished }: Pick<PeerState, 'step' | 'hasFinished'>, finalStep: number): boolean =>
  hasFinished ?? step >= finalStep

/** Returns the word for the state of a peer that counts as left. */
export function departureWord(peer: PeerState, finalStep: number): string {
  if (leftAtEnd(peer, finalStep)) return 'finished'
  return peer.isOutOfSight ? 'unknown' : 'left'
}

/** Names a metric for people. @param ofTokens whether `accuracy` counts single tokens, and not answers or images */
export function metricTitle(name: string, ofTokens: boolean): string {
  if (name === 'exactMatch') return 'exact match'
  return ofTokens && name === 'accuracy' ? 'token accuracy' : name
}

/** Returns the format of a metric's values. An accuracy is a percentage, unless a user's loop reports it as one already. */
export function metricFormat(name: string): (value: Maybe) => string {
  const isShare = ['accuracy', 'tokenAccuracy', 'exactMatch'].includes(name)
  return value =>
    isShare && typeof value === 'number' && value >= 0 && value <= 1
      ? `${Number((100 * value).toFixed(1))}%`
      : score(value)
}

/** Returns the run's bound on staleness in local steps, or undefined if it has none. */
export function stalenessBound(run: RunInfo | undefined): number | undefined {
  const bound = settingOf(run, 'averaging', 'staleness', 'bound')
  const isBounded = settingOf(run, 'averaging', 'staleness', 'policy') === 'bounded'
  return isBounded && typeof bound === 'number' ? bound : undefined
}

/** Returns the bound on staleness with what it has refused, if the run has one. */
export function boundFigure(run: RunInfo | undefined, { exchanges }: Totals): Figure | undefined {
  const refused = `refused ${count(exchanges.failed['too-stale'] ?? 0)} of ${count(exchanges.tried)}`
  return figure('staleness bound', stalenessBound(run), steps => plural(steps, 'step'), refused)
}

/** Says how often peers publish through gossipsub, which by default follows from what their links and processors can afford. */
export function periodFigure(run: RunInfo | undefined, peers: Iterable<PeerState>): Figure | undefined {
  const periods = [...peers].flatMap(({ exchangePeriod }) => exchangePeriod ?? []).sort((a, b) => a - b)
  if (settingOf(run, 'averaging', 'algorithm') !== 'fragments') return undefined
  const steps = (period: Maybe): string => plural(Math.round(period ?? 0), 'step')
  return figure('publishes every', periods[periods.length >> 1], steps, `rarest peer: ${steps(periods.at(-1))}`)
}

/** Reads a setting of the specification, which the page gets without a schema. */
export function settingOf(run: RunInfo | undefined, ...path: readonly string[]): unknown {
  return path.reduce<unknown>(
    (table, key) => (table as Record<string, unknown> | null | undefined)?.[key],
    run?.specification,
  )
}

/** Says how the model is split and averaged, such as "3 experts, averaging: pairwise"; empty if the specification is unknown. */
export function methodText(run: RunInfo | undefined, totals: Totals | undefined): string {
  const counted = (...path: string[]): string[] => {
    const parts = settingOf(run, ...path)
    return typeof parts === 'number' && parts > 1 ? [`${parts} ${path.at(-1)}`] : []
  }
  const cut = [...counted('stages'), ...counted('slices')]
  // A stage or slice with one host has nobody to average with.
  if (cut.length > 0 && !totals?.exchanges.tried) return cut.join(', ')
  const algorithm = settingOf(run, 'averaging', 'algorithm')
  const secure = settingOf(run, 'averaging', 'secure') ? 'secure ' : ''
  const route = algorithm === 'fragments' ? ' through gossipsub' : ''
  const averaging = typeof algorithm === 'string' ? [`averaging: ${secure}${algorithm}${route}`] : []
  return [...cut, ...counted('model', 'experts'), ...averaging].join(', ')
}

/** One row of a bar chart. `share` is the bar's length, in [0, 1]. */
export interface Bar {
  readonly name: string
  readonly share: number
  readonly text: string
}

/** How busy each host of a stage or slice is, and what each link between them carries. Both lists are empty for other layouts. */
export function pipelineBars(peers: readonly PeerState[], edges: Iterable<EdgeState>): { busy: Bar[]; links: Bar[] } {
  const isOver = peers.every(({ presence }) => presence !== 'live')
  const hosts = peers
    .filter(({ shards, presence }) => /^(stage|slice)-\d+$/.test(shards[0] ?? '') && (isOver || presence === 'live'))
    .map(peer => ({ ...peer, title: `${peer.shards[0]} at ${peer.name}` }))
    .sort((a, b) => a.title.localeCompare(b.title, 'en', { numeric: true }))
  const places = new Map(hosts.map(({ id }, place) => [id, place]))
  const links = [...edges]
    .flatMap(({ a, b, callBytesPerSecond: rate }) => {
      const ends = [a, b].flatMap(id => places.get(id) ?? [])
      return rate && ends.length === 2 ? { from: Math.min(...ends), to: Math.max(...ends), rate } : []
    })
    .sort((one, other) => one.from - other.from || one.to - other.to)
  const fastest = Math.max(...links.map(({ rate }) => rate))
  return {
    busy: hosts.flatMap(({ title, trainingShare: share }) =>
      share === null ? [] : { name: title, share, text: percent(share) },
    ),
    links: links.map(({ from, to, rate }) => ({
      name: `${hosts[from]!.name} ↔ ${hosts[to]!.name}`,
      share: rate / fastest,
      text: `${bytes(rate)}/s`,
    })),
  }
}

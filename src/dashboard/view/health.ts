import type { Alert, AlertKind } from '../api/alert.ts'
import type { Health } from '../api/health.ts'
import type { PeerState, Totals } from '../api/state.ts'

interface RunTotal {
  readonly holdUp?: Totals['holdUp']
  readonly unit?: string | undefined
  readonly totalSteps?: number | null | undefined
  readonly totalTokens?: number | null | undefined
}

/**
 * The most lost peers that have an alert, which are those lost last. As they stay lost, they would in time leave no
 * room for other alerts.
 */
export const MOST_LOST = 64

/** Losses within this many milliseconds happened "at" one time. */
const TOGETHER_MS = 60_000

/**
 * Returns one verdict on the swarm. The function is pure and runs in browsers too: the page gives the same verdict on
 * the alerts that its reader has not acknowledged.
 * @param alerts the alerts that stand, the weightiest first
 * @param run the run's length and what holds it up, as far as they are known
 */
export function healthOf(states: readonly PeerState[], alerts: readonly Alert[], run: RunTotal): Health {
  if (states.length === 0) return verdict('waiting', 'Waiting for the first peer')
  const live = states.filter(({ presence }) => presence === 'live')
  const left = states.filter(({ presence }) => presence === 'left')
  const loss =
    states.find(({ sites }) => sites?.shardNotes)?.sites?.shardNotes ??
    unhostedShards(states, run) ??
    lostContribution(states)
  if (live.length === 0 && left.length > 0) {
    const end = ended(states, left, alerts, run)
    const fault = loss ?? undelivered(states) ?? states.find(({ sites }) => sites?.remedy)?.sites?.remedy
    if (fault) return { ...end, level: 'warning', sentence: `${end.sentence}. ${fault}` }
    const note = states.find(({ modelNote }) => modelNote)?.modelNote
    return note ? { ...end, sentence: `${end.sentence}. ${note}` } : end
  }
  // The other verdicts are more specific than a peer's warning, which often has the same cause.
  const faults = alerts.filter(({ kind }) => kind !== 'peer-warning')
  const [worst] = faults
  const [wait] = live.flatMap(each => (each.wait && !['behind', 'link'].includes(each.wait.reason) ? each.wait : []))
  // A wait for nobody in particular, as for the quorum, is no fault, and must not hide one.
  if (wait && (wait.sites.length > 0 ? worst?.level !== 'critical' : !worst))
    return verdict(wait.sites.length > 0 ? 'warning' : 'waiting', `Waiting for ${wait.text}`)
  if (live.length > 0 && worst?.level !== 'critical' && loss) return verdict('warning', loss)
  const { holdUp } = run
  // Before other alerts: slow and stale exchanges are its symptoms.
  const limit = holdUp?.isSevere ? `${holdUp.text}. ${holdUp.remedy}` : undelivered(live)
  if (limit && live.length > 0 && worst?.level !== 'critical') return verdict('warning', limit)
  if (worst) return { ...reason(states, faults, worst), level: live.length === 0 ? 'critical' : worst.level }
  const paused = live.filter(({ state }) => state === 'paused').length
  if (paused > 0 && paused === live.length) return verdict('waiting', `Paused: ${peers(paused)}`)
  if (live.some(({ step, state }) => step > 0 || state === 'training' || state === 'serving')) {
    const health = alerts[0]
      ? { ...reason(live, alerts, alerts[0]), level: 'warning' as const }
      : verdict('healthy', HEALTHY)
    const adding = (words: string): Health => ({ ...health, sentence: health.sentence + words })
    if (holdUp?.site) return adding(`; ${holdUp.text}`)
    const lag = undelivered(states)
    if (lag) return adding(`${health.sentence === HEALTHY ? ' so far' : ''}. ${lag}`)
    if (paused > 0) return adding(`; ${peers(paused)} paused`)
    return live.length === 1 && left.length > 0 ? adding('; alone: all other peers left') : health
  }
  return verdict('waiting', `Starting: ${peers(live.length)}`)
}

export const HEALTHY = 'Healthy'

/** Names the worst of the sites that say that too little of their change has been delivered. */
function undelivered(states: readonly PeerState[]): string | undefined {
  const [worst, ...others] = states
    .flatMap(({ name, delivery }) => (delivery?.isLow ? { name, ...delivery } : []))
    .sort((a, b) => a.delivered - b.delivered)
  if (!worst) return undefined
  const limit = worst.limitText ? `, limited by ${worst.limitText}` : ''
  const more = others.length > 0 ? `; ${others.length} more below half` : ''
  return `Only ${Math.round(100 * worst.delivered)}% of ${worst.name}'s change delivered${limit}${more}`
}

/** Stages, slices or experts whose hosts are all lost, or have left a run that goes on without having finished it. */
function unhostedShards(states: readonly PeerState[], { totalSteps }: RunTotal): string | undefined {
  const goesOn = states.some(({ presence, state }) => presence === 'live' && state === 'training')
  const away = states.filter(
    ({ presence, step }) => presence === 'lost' || (presence === 'left' && goesOn && step < (totalSteps ?? Infinity)),
  )
  const hosted = new Set(states.flatMap(peer => (away.includes(peer) ? [] : peer.shards)))
  const [first, ...others] = new Map(
    away.flatMap(({ name, shards }) =>
      shards
        .filter(shard => /^(stage|slice|expert)-\d+$/.test(shard) && !hosted.has(shard))
        .map(shard => [shard, name]),
    ),
  )
  return (
    first && `No host for ${first[0]} (last at ${first[1]})${others.length > 0 ? ` and ${others.length} more` : ''}`
  )
}

function lostContribution(states: readonly PeerState[]): string | undefined {
  const names = [...new Set(states.flatMap(({ sites }) => sites?.missing ?? []))]
  if (names.length > 0)
    return `Missing from the model: ${names.length > 3 ? `${names.length} sites` : names.join(', ')}`
  // Heartbeats have only the number, since the names would make all of them longer.
  const counts = states.map(({ presence, account }) => (presence === 'live' && account?.without) || 0)
  const most = states.some(({ sites }) => sites) ? 0 : counts.reduce((a, b) => Math.max(a, b), 0)
  if (most > 0) return `Missing from the model: ${most} ${most === 1 ? 'site' : 'sites'}`
  return states.some(({ sites }) => sites?.isSplit) ? 'The sites have different models' : undefined
}

function verdict(level: Health['level'], sentence: string): Health {
  return { level, sentence, since: null }
}

/** Returns the verdict once all peers that were not lost have left. */
function ended(
  states: readonly PeerState[],
  left: readonly PeerState[],
  alerts: readonly Alert[],
  { totalSteps, totalTokens, unit = 'token' }: RunTotal,
): Health {
  const steps = Math.max(...left.map(({ step }) => step))
  const share = totalTokens ? states.reduce((sum, { tokens }) => sum + tokens, 0) / totalTokens : 1
  const done = Math.max(-1, ...left.map(({ sites }) => sites?.done ?? -1))
  const isAtLength = done >= 0 ? done >= 1 : steps >= (totalSteps ?? 0) && share >= 1
  const finished = isAtLength || left.some(({ hasFinished }) => hasFinished)
  const missing =
    done >= 0 && !totalSteps
      ? `${Math.floor(100 * done)}% of the run`
      : totalTokens
        ? `${Math.floor(100 * share)}% of the ${unit}s`
        : `${steps} of ${totalSteps} steps`
  const sentence = finished
    ? `Finished: ${peers(left.length)}${steps > 0 || totalSteps ? `, ${steps} steps` : ''}`
    : `Stopped: ${peers(left.length)}, ${missing}`
  const lost = alerts.filter(({ kind }) => kind === 'peer-lost')
  const loss = lost[0] && reason(states, lost, lost[0])
  return {
    level: finished ? 'finished' : 'stopped',
    sentence: loss ? `${sentence}; ${loss.sentence}` : sentence,
    since: loss?.since ?? null,
  }
}

/** The alerts of the weightiest one's kind, in one sentence. */
function reason(states: readonly PeerState[], alerts: readonly Alert[], { kind, peer }: Alert): Omit<Health, 'level'> {
  const same = alerts.filter(alert => alert.kind === kind)
  const since = Math.min(...same.map(alert => alert.since))
  const latest = Math.max(...same.map(alert => alert.since))
  const when = kind === 'peer-lost' && latest - since < TOGETHER_MS ? 'at' : 'since'
  const only = same.length === 1 ? states.find(({ id }) => id === peer)?.name : undefined
  const isCut = kind === 'peer-lost' && same.length === MOST_LOST
  const { length } = isCut ? states.filter(({ presence }) => presence === 'lost') : same
  const others = alerts.length - same.length
  const more = others === 0 ? '' : `; ${others} more ${others === 1 ? 'alert' : 'alerts'}`
  return { sentence: `${SENTENCES[kind](only ?? peers(length))} ${when} {since}${more}`, since }
}

const SENTENCES: Readonly<Record<AlertKind, (who: string) => string>> = {
  'peer-lost': who => `${who} lost`,
  'peer-warning': who => `Warning from ${who}`,
  'loss-diverged': who => `Loss not finite on ${who}`,
  'loss-spike': () => 'Loss spike',
  'served-badly': () => 'The model serves a site badly',
  overfitting: () => 'The model overfits',
  'memory-high': who => `Memory almost full on ${who}`,
  'exchange-success-low': () => 'Exchanges fail',
  'round-trip-slow': who => `Slow exchanges on ${who}`,
  'staleness-high': who => `Stale exchanges on ${who}`,
  'loss-stagnating': () => 'Loss stagnating',
}

function peers(count: number): string {
  return `${count} ${count === 1 ? 'peer' : 'peers'}`
}

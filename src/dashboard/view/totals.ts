import { max, min, sum } from 'd3-array'
import { sumExchanges } from '../../core/events/exchange-counts.ts'
import { areMany } from '../../core/mesh/spread.ts'
import { costOf, noCost, sumCosts } from '../../run/records/cost-totals.ts'
import { MOST_METRICS } from '../../run/records/report-schema.ts'
import { millisecondsLeft } from '../../run/records/run-length.ts'
import { mergeStaleness } from '../../run/records/staleness-counts.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import { summarizeSwarm } from '../../run/records/swarm-summary.ts'
import type { PeerState, Totals } from '../api/state.ts'
import { consensusEstimate } from '../timeline/consensus-estimate.ts'
import { finite, unreported } from '../timeline/edge-record.ts'
import { tellingFirst } from '../timeline/metric-order.ts'
import type { Swarm } from '../timeline/swarm-record.ts'
import { stalenessOf, type ViewContext } from './peer-state.ts'
import { slowestPeer } from './slowest-peer.ts'
import { stalenessDistribution } from './staleness-distribution.ts'

/** Returns the figures of all peers together. @param states the swarm's peers, in any order */
export function swarmTotals(swarm: Swarm, states: readonly PeerState[], context: ViewContext): Totals {
  const records = Array.from(swarm.peers.values())
  const live = states.filter(({ presence }) => presence === 'live')
  // The loss of a paused peer is out of date.
  const active = live.filter(({ state }) => state !== 'paused')
  // A peer that was lost early would spoil the result of those that finished.
  const counted =
    [active, live, states.filter(({ presence }) => presence === 'left'), states].find(peers => peers.length > 0) ?? []
  const tokens = sum(states, state => state.tokens)
  const bytesSent = sum(states, state => state.bytesSent)
  // A swarm known from heartbeats alone trained and sent before the observer joined.
  const tokensBefore = records.reduce(
    (total, { summary, reported }) => total + (summary ? 0 : (reported?.tokensBefore ?? 0)),
    0,
  )
  const outcomes = records.flatMap(record => record.recentOutcomes)
  const reporting = new Set(states.filter(({ exchanges }) => exchanges.tried > 0).map(({ id }) => id))
  const summaries = records.flatMap(({ summary }) => summary ?? [])
  const knowsBytes = !areMany(records.length) || summaries.length === records.length
  // The traffic between two peers that are known only through others is missing, so their tokens must not count.
  const isPartial = summaries.length > 0 && records.filter(({ summary, reported }) => !summary && !reported).length > 1
  const bytesPerToken = isPartial ? summarizeSwarm(summaries).bytesSent.perToken : bytesSent / (tokens - tokensBefore)
  // The order is fixed, so that sums are the same in a snapshot and in a delta.
  const recorded = counted
    .map(({ id }) => id)
    .sort()
    .flatMap(id => swarm.peers.get(id)?.summary ?? [])
  const spent = (on: 'stepMs' | 'sitesMs' | 'networkMs' | 'wallMs'): number =>
    recorded.reduce((total, { pace }) => total + (pace[on] ?? 0), 0)
  const waited = (cause: 'sites' | 'network'): number => Math.min(1, spent(`${cause}Ms`) / spent('wallMs'))
  // Sites that wait for another have no speed from which to tell when they will finish.
  const standsStill =
    context.totalSteps !== undefined && active.some(({ state, account }) => state === 'training' && account?.isIdle)
  const validated = withoutStartingScores(counted, ({ id, account }) => {
    const { validation } = swarm.peers.get(id)?.summary ?? {}
    return validation?.last.step ?? account?.heldOut?.step
  })
  return {
    live: live.length,
    lost: states.filter(({ presence }) => presence === 'lost').length,
    left: states.filter(({ presence }) => presence === 'left').length,
    step: furthestStep(swarm, states, live),
    totalSteps: context.totalSteps ?? null,
    totalTokens: context.totalTokens ?? null,
    done: shareDone(live.length > 0 ? live : states, Math.max(tokens, ...summaries.map(countedTokens)), context),
    millisecondsLeft: standsStill
      ? null
      : (timeLeft(swarm, live, context) ?? timeLeftByHeartbeats(live, tokens, context)),
    unit: context.unit ?? 'token',
    tokens,
    tokensPerSecond: Math.min(
      Number.MAX_VALUE,
      sum(states, state => state.tokensPerSecond ?? 0),
    ), // untrusted input
    ...(live.length === 0 && meanSpeed(recorded, counted)),
    ...slowestPeer(counted, context),
    loss: mean(counted.map(({ loss }) => loss)),
    validationLoss: mean(validated.map(({ validationLoss }) => validationLoss)),
    ...validationTotals(recorded, summaries),
    trainingShare: finite(spent('stepMs') / spent('wallMs')),
    ...(counted.some(state => state.waitingShares) && {
      waitingShares: { sites: waited('sites'), network: waited('network') },
    }),
    consensusDistance: consensusEstimate(
      mean(counted.map(({ consensusDistance }) => square(consensusDistance))),
      counted.length,
    ),
    ...finalDistance(recorded),
    ...(records.some(({ summary, reported }) => reported && !summary) && { isSample: true }),
    // Pairs are forgotten for lack of room: they count only for initiators that report no exchanges themselves.
    exchanges: sumExchanges([
      ...states.map(({ exchanges }) => exchanges),
      ...Array.from(swarm.edges.values()).flatMap(edge => unreported(edge, reporting)),
    ]),
    recentSuccess: outcomes.length > 0 ? outcomes.filter(Boolean).length / outcomes.length : null,
    staleness: stalenessDistribution(mergeStaleness(records.map(stalenessOf))),
    bytesSent,
    bytesPerToken: knowsBytes && bytesPerToken > 0 ? finite(bytesPerToken) : null,
    cost: costOf(states.map(({ id }) => swarm.peers.get(id)?.summary?.cost ?? noCost).reduce(sumCosts, noCost)),
    warnings: sum(states, state => state.warnings),
  }
}

/** Leaves out the peers that have scored only the starting model, once another has scored a trained one. */
function withoutStartingScores<T>(peers: readonly T[], stepOf: (peer: T) => number | undefined): readonly T[] {
  const later = peers.filter(peer => stepOf(peer))
  return later.length > 0 ? later : peers
}

/** Returns the most steps of a peer. Once a run is resumed, peers that went before that and stay away do not count. */
function furthestStep(swarm: Swarm, states: readonly PeerState[], live: readonly PeerState[]): number {
  const resumedAt = min(live, ({ id }) => swarm.peers.get(id)?.restartedAt ?? 0) ?? 0
  return max(states, ({ step, missingSince }) => ((missingSince ?? Infinity) >= resumedAt ? step : 0)) ?? 0
}

/** Returns the tokens of all peers as one of them counts them, since some may have left before the records begin. */
function countedTokens({ lastStep }: PeerSummary): number {
  return lastStep?.swarmTokens ?? 0
}

function shareDone(
  peers: readonly PeerState[],
  tokens: number,
  { totalSteps, totalTokens }: ViewContext,
): number | null {
  if (totalTokens !== undefined) return Math.min(1, tokens / totalTokens)
  if (totalSteps === undefined || peers.length === 0) return mean(peers.map(({ sites }) => sites?.done ?? null))
  return peers.reduce((sum, { step }) => sum + Math.min(step, totalSteps), 0) / (totalSteps * peers.length)
}

function timeLeft(
  swarm: Swarm,
  live: readonly PeerState[],
  { totalSteps: steps, totalTokens: tokens }: ViewContext,
): number | null {
  const times = live.flatMap(({ id }) => {
    const summary = swarm.peers.get(id)?.summary
    return (summary && millisecondsLeft(summary, { steps, tokens })) ?? []
  })
  return times.length > 0 ? Math.max(...times) : null
}

function timeLeftByHeartbeats(
  live: readonly PeerState[],
  allTokens: number,
  { totalSteps, totalTokens }: ViewContext,
): number | null {
  const training = live.filter(({ known, step, tokensPerSecond }) => known === 'status' && step > 0 && tokensPerSecond)
  if (training.length === 0) return null
  const msFor = (tokens: number, perSecond: number): number => (1000 * Math.max(0, tokens)) / perSecond
  if (totalTokens !== undefined)
    return finite(
      msFor(
        totalTokens - allTokens,
        training.reduce((sum, peer) => sum + peer.tokensPerSecond!, 0),
      ),
    )
  if (totalSteps === undefined) return null
  return finite(
    Math.max(
      ...training.map(({ step, tokens, tokensPerSecond }) =>
        msFor(((totalSteps - step) * tokens) / step, tokensPerSecond!),
      ),
    ),
  )
}

/**
 * Returns the swarm's mean speed. Peers without records are taken to have trained for as long as those with records.
 */
function meanSpeed(recorded: readonly PeerSummary[], all: readonly PeerState[]): Pick<Totals, 'meanTokensPerSecond'> {
  const { tokens, tokensPerSecond } = summarizeSwarm(recorded)
  const speed = finite(tokensPerSecond.total * (all.reduce((sum, peer) => sum + peer.tokens, 0) / tokens))
  return speed ? { meanTokensPerSecond: speed } : {}
}

/** Returns the distance that the final mean measured exactly. The estimate from recent exchanges lags behind. */
function finalDistance(recorded: readonly PeerSummary[]): Partial<Totals> {
  if (!recorded.every(({ result, finalMean }) => result && finalMean)) return {}
  const squared = mean(recorded.map(({ finalMean }) => square(finalMean!.distance)))
  return squared === null ? {} : { consensusDistance: Math.sqrt(squared), isBeforeFinalMean: true }
}

/**
 * Returns the validation figures that the run began with, and those of now.
 * @param recorded the peers whose latest evaluations count
 * @param everyone all peers, since the one that measured the starting model may have gone
 */
function validationTotals(
  recorded: readonly PeerSummary[],
  everyone: readonly PeerSummary[],
): Pick<Totals, 'firstValidationLoss' | 'metrics'> {
  const all = withoutStartingScores(
    recorded.flatMap(({ validation }) => validation ?? []),
    ({ last }) => last.step,
  )
  // A late joiner first evaluates a model that others have trained, which is not the starting model.
  const firsts = everyone
    .toSorted((a, b) => (a.peer < b.peer ? -1 : 1))
    .flatMap(({ validation }) => validation?.first ?? [])
  const least = min(firsts, ({ step }) => step)
  const evaluations = {
    first: firsts.filter(({ step }) => step === least),
    last: all.map(({ last }) => last),
  }
  const firstValidationLoss = mean(evaluations.first.map(({ loss }) => finite(loss)))
  const metrics = [...new Set(all.flatMap(({ last }) => Object.keys(last.metrics)))]
    .slice(0, MOST_METRICS)
    .sort(tellingFirst)
    .flatMap(name => {
      const at = (when: 'first' | 'last'): number | null =>
        mean(evaluations[when].map(each => finite(each.metrics[name])))
      const [first, last] = [at('first'), at('last')]
      // Long answers never match exactly, however well the model learns.
      return last === null || (name === 'exactMatch' && !first && !last) ? [] : { name, first, last }
    })
  return { ...(firstValidationLoss !== null && { firstValidationLoss }), ...(metrics.length > 0 && { metrics }) }
}

function mean(values: readonly (number | null)[]): number | null {
  const known = values.filter(value => value !== null)
  return known.length > 0 ? finite(known.reduce((sum, value) => sum + value, 0) / known.length) : null
}

function square(value: number | null): number | null {
  return value === null ? null : value * value
}

import { sumExchanges } from '../../core/exchange-counts.ts'
import { areMany } from '../../core/spread.ts'
import { costOf, noCost, sumCosts } from '../../run/records/cost-totals.ts'
import { millisecondsLeft } from '../../run/records/run-length.ts'
import { mergeStaleness } from '../../run/records/staleness-counts.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import type { PeerState, Totals } from '../api/state.ts'
import { consensusEstimate } from '../timeline/consensus-estimate.ts'
import { finite, unreported } from '../timeline/edge-record.ts'
import type { Swarm } from '../timeline/swarm-record.ts'
import { stalenessOf, type ViewContext } from './peer-state.ts'
import { stalenessDistribution } from './staleness-distribution.ts'

/** Of all peers together. @param states of the swarm's peers, in any order. Pure. */
export function swarmTotals(swarm: Swarm, states: readonly PeerState[], context: ViewContext): Totals {
  const records = Array.from(swarm.peers.values())
  const live = states.filter(({ presence }) => presence === 'live')
  // The loss of a paused peer is out of date.
  const active = live.filter(({ state }) => state !== 'paused')
  // A peer that was lost early would spoil the result of those that finished.
  const counted =
    [active, live, states.filter(({ presence }) => presence === 'left'), states].find(peers => peers.length > 0) ?? []
  const sum = (pick: (state: PeerState) => number) => states.reduce((total, state) => total + pick(state), 0)
  const tokens = sum(state => state.tokens)
  const bytesSent = sum(state => state.bytesSent)
  // A swarm known from heartbeats alone trained and sent before the observer joined.
  const tokensBefore = records.reduce(
    (total, { summary, reported }) => total + (summary ? 0 : (reported?.tokensBefore ?? 0)),
    0,
  )
  const outcomes = records.flatMap(record => record.recentOutcomes)
  const reporting = new Set(states.filter(({ exchanges }) => exchanges.tried > 0).map(({ id }) => id))
  const summaries = records.flatMap(({ summary }) => summary ?? [])
  const knowsBytes = !areMany(records.length) || summaries.length === records.length
  const waited = (cause: 'sites' | 'network'): number =>
    mean(counted.map(state => (state.trainingShare === null ? null : (state.waitingShares?.[cause] ?? 0)))) ?? 0
  return {
    live: live.length,
    lost: states.filter(({ presence }) => presence === 'lost').length,
    left: states.filter(({ presence }) => presence === 'left').length,
    step: states.reduce((most, { step }) => Math.max(most, step), 0),
    totalSteps: context.totalSteps ?? null,
    totalTokens: context.totalTokens ?? null,
    done: shareDone(live.length > 0 ? live : states, Math.max(tokens, ...summaries.map(countedTokens)), context),
    millisecondsLeft: timeLeft(swarm, live, context),
    tokens,
    tokensPerSecond: Math.min(
      Number.MAX_VALUE,
      sum(state => state.tokensPerSecond ?? 0),
    ), // untrusted input
    loss: mean(counted.map(({ loss }) => loss)),
    validationLoss: mean(counted.map(({ validationLoss }) => validationLoss)),
    trainingShare: mean(counted.map(state => state.trainingShare)),
    ...(counted.some(state => state.waitingShares) && {
      waitingShares: { sites: waited('sites'), network: waited('network') },
    }),
    consensusDistance: consensusEstimate(
      mean(counted.map(({ consensusDistance }) => square(consensusDistance))),
      counted.length,
    ),
    // Pairs are forgotten for lack of room: they count only for initiators that report no exchanges themselves.
    exchanges: sumExchanges([
      ...states.map(({ exchanges }) => exchanges),
      ...Array.from(swarm.edges.values()).flatMap(edge => unreported(edge, reporting)),
    ]),
    recentSuccess: outcomes.length > 0 ? outcomes.filter(Boolean).length / outcomes.length : null,
    staleness: stalenessDistribution(mergeStaleness(records.map(stalenessOf))),
    bytesSent,
    bytesPerToken: tokens > tokensBefore && bytesSent > 0 && knowsBytes ? bytesSent / (tokens - tokensBefore) : null,
    cost: costOf(states.map(({ id }) => swarm.peers.get(id)?.summary?.cost ?? noCost).reduce(sumCosts, noCost)),
    warnings: sum(state => state.warnings),
  }
}

/** Of all peers, as one of them counts them: some may have left before the records begin. */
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

function mean(values: readonly (number | null)[]): number | null {
  const known = values.filter(value => value !== null)
  return known.length > 0 ? finite(known.reduce((sum, value) => sum + value, 0) / known.length) : null
}

function square(value: number | null): number | null {
  return value === null ? null : value * value
}

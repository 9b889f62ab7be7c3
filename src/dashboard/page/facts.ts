import {
  ago,
  bytes,
  capitalized,
  count,
  duration,
  loss,
  NONE,
  percent,
  plural,
  quantity,
  whole,
} from '../../browser/format.ts'
import type { EdgeState, PeerState } from '../api/state.ts'
import { cpuPerToken, energyPerToken } from './cost-words.ts'
import { outcomeWords } from './curves/outcome-words.ts'
import { knownStepOf, speedOf } from './figures.ts'
import { apart, splitShardOf } from './graph/marks.ts'
import { densityWords, type Moment, stateWords } from './lists/columns.ts'

/** Rows of a name and a text. */
export type Facts = readonly (readonly [name: string, text: string])[]

/** What is known of a peer, in rows. */
export function peerFacts(peer: PeerState, at: Moment): Facts {
  const { exchanges } = peer
  const { unit = 'token' } = at
  const facts: Facts = [
    ['State', stateWords(peer, at)],
    ['Reason', (peer.state === 'paused' && peer.detail) || NONE],
    ['Backend', peer.backend ?? NONE],
    ['Step', whole(knownStepOf(peer))],
    ['Updates of its layers', whole(peer.updates ?? null)],
    ['Loss', loss(peer.loss)],
    ['Validation', loss(peer.validationLoss)],
    [capitalized(`${unit}s/s`), count(speedOf(peer))],
    ['Work in the model', percent(peer.account?.work)],
    ['Staleness', quantity(peer.staleness)],
    ['Consensus distance', quantity(peer.consensusDistance)],
    ['Exchanges', exchanges.tried === 0 ? NONE : `${whole(exchanges.ok)} of ${whole(exchanges.tried)}`],
    ['Steps between exchanges', quantity(peer.exchangePeriod)],
    ['Steps until a change arrives', quantity(peer.delivery?.lateSteps)],
    ['Density of updates', densityWords(peer.delivery?.density ?? null)],
    ['Steps between updates', quantity(peer.delivery?.period)],
    ['Size of updates limited by', peer.delivery?.limitText ?? NONE],
    ['Steps between copies of an expert', quantity(peer.copyAge)],
    ['Time training', percent(peer.trainingShare)],
    ['Time waiting for sites', percent(peer.waitingShares?.sites)],
    ['Time waiting for the network', percent(peer.waitingShares?.network)],
    ['Shards hosted', shardsText(peer.shards)],
    ['Sent, received', `${bytes(peer.bytesSent)}, ${bytes(peer.bytesReceived)}`],
    [`CPU per ${unit}`, cpuPerToken(peer.cost)],
    [`Bytes per ${unit}`, quantity(peer.cost?.bytesPerToken)],
    [`Energy per ${unit}`, energyPerToken(peer.cost) ?? NONE],
    ['Last seen', ago(peer.lastSeenAt, at.now)],
  ]
  return facts.filter(([, text]) => text !== NONE)
}

/** Describes a peer's shards: how many, which experts, or its stage or slice of a split model. */
function shardsText(shards: readonly string[]): string {
  if (splitShardOf(shards)) return shards[0]!
  const { experts, others } = apart(shards)
  return [...(others.length > 0 || experts.length === 0 ? [whole(others.length)] : []), ...experts].join(', ')
}

/** The facts of a connection: its latest exchange, and all of them together. */
export function connectionFacts(edge: EdgeState, now: number): Facts {
  const { latest } = edge
  const lines: [string, string][] = [
    ...(edge.path ? [['Path', edge.path] as [string, string]] : []),
    ['Round trip', duration(edge.roundTripMs)],
    ['Staleness', edge.staleness === null ? '–' : plural(edge.staleness, 'step')],
    ['Consensus distance', quantity(edge.consensusDistance)],
    ['Exchanges', edge.failed === 0 ? whole(edge.ok) : `${whole(edge.ok)}, ${whole(edge.failed)} failed`],
    ...(edge.callMs === null
      ? []
      : [['Micro-batches passed on', `${whole(edge.calls)}, ${duration(edge.callMs)} each`] as [string, string]]),
    ...(edge.answers === 0 ? [] : [['Requests served', whole(edge.answers)] as [string, string]]),
    ['Link rate', edge.callBytesPerSecond ? `${bytes(edge.callBytesPerSecond)}/s` : NONE],
    ['Bytes in all', bytes(edge.bytes)],
    ['Latest', ago(edge.lastAt, now)],
  ]
  if (latest) {
    lines.unshift(['Latest bytes', bytes(latest.bytes)])
    if (latest.outcome !== 'ok') lines.unshift(['Latest one', outcomeWords(latest.outcome)])
  }
  return lines.filter(([, text]) => text !== NONE)
}

import type { Exchange } from '../api/exchange.ts'
import { finite } from './edge-record.ts'
import type { ExchangeReporters } from './exchange-reporters.ts'
import type { Observation } from './observation.ts'
import { reportedCalls } from './reported-calls.ts'
import { pairExchanges } from './reported-exchanges.ts'

/**
 * The exchanges that an observation reports, each once: by its initiator, or by the other side where the
 * initiator does not. Pure.
 */
export function exchangesSeen(observation: Observation, reporters: ExchangeReporters): Exchange[] {
  return [
    ...averagingSeen(observation, reporters),
    ...callsSeen(observation, reporters),
    ...answerSeen(observation, reporters),
  ]
}

function averagingSeen(observation: Observation, reporters: ExchangeReporters): Exchange[] {
  return pairExchanges(observation).flatMap(exchange => {
    const { by, partner, role, outcome } = exchange
    if (role === 'responder' && reporters.hears(partner)) return []
    const [from, to] = role === 'initiator' ? [by, partner] : [partner, by]
    return {
      kind: 'average',
      id: exchange.id,
      time: exchange.time,
      from,
      to,
      shard: exchange.shard,
      outcome,
      ms: finite(exchange.ms) ?? 0,
      bytes: exchange.bytesSent + exchange.bytesReceived,
      staleness: outcome === 'ok' ? finite(exchange.staleness) : null,
      consensusDistance: outcome === 'ok' ? finite(exchange.distance) : null,
    }
  })
}

function callsSeen(observation: Observation, reporters: ExchangeReporters): Exchange[] {
  return reportedCalls(observation).flatMap(calls => {
    const { by, partner, role, time, shard, ms } = calls
    if (role === 'responder' && reporters.hears(partner)) return []
    const [from, to] = role === 'initiator' ? [by, partner] : [partner, by]
    return {
      kind: 'calls',
      id: `${from} ${to} ${time}`,
      time,
      from,
      to,
      shard,
      outcome: ms.length > 0 ? 'ok' : 'broken',
      ms: ms.length > 0 ? ms.reduce((sum, each) => sum + each, 0) / ms.length : 0,
      bytes: calls.bytesSent + calls.bytesReceived,
      staleness: null,
      consensusDistance: null,
    }
  })
}

function answerSeen(observation: Observation, reporters: ExchangeReporters): Exchange[] {
  if (observation.type !== 'answer') return []
  const { by, partner, role, time, model, outcome, ms } = observation
  // Heartbeats tell nothing of answers.
  if (role === 'responder' && reporters.records(partner)) return []
  const [from, to] = role === 'initiator' ? [by, partner] : [partner, by]
  const none = { bytes: 0, staleness: null, consensusDistance: null }
  return [{ kind: 'answer', id: `${from} ${to} ${time}`, time, from, to, shard: model, outcome, ms, ...none }]
}

import { Counter, collectDefaultMetrics, Gauge, Registry } from 'prom-client'
import { costMetrics } from '../../run/records/cost-metrics.ts'
import type { PeerState, SwarmState } from '../api/state.ts'
import type { RunView } from '../view/run-view.ts'

/** Metrics in the text format of Prometheus. */
export interface MetricsPage {
  readonly contentType: string
  text(view: RunView): Promise<string>
}

/** Gauges of prom-client's that are called totals, and are the sums of others that it has. */
const MISNAMED = ['handles', 'requests', 'resources'].map(what => `murmur_dashboard_nodejs_active_${what}_total`)

/**
 * The swarm's state at the moment of the request as Prometheus metrics (docs/reference/metrics.md).
 * @param mesh metrics of this process's own connections, if it has any
 */
export function metricsPage(mesh?: Registry): MetricsPage {
  const process = new Registry()
  collectDefaultMetrics({ register: process, prefix: 'murmur_dashboard_' })
  for (const name of MISNAMED) process.removeSingleMetric(name)
  return {
    contentType: process.contentType,
    async text(view) {
      const texts = [swarmRegistry(view.state()).metrics(), process.metrics(), mesh ? meshMetrics(mesh) : '']
      return (await Promise.all(texts)).join('\n')
    },
  }
}

/** Builds the swarm's metrics. They are made anew for each request, so that the series of a peer that left end. */
function swarmRegistry({ peers, totals, alerts, edges }: SwarmState): Registry {
  const registry = new Registry()
  const registers = [registry]
  const gauge = (name: string, help: string, value: number | null) => {
    if (value !== null) new Gauge({ name, help, registers }).set(value)
  }
  const counter = (name: string, help: string, value: number) => new Counter({ name, help, registers }).inc(value)
  gauge('murmur_swarm_loss_nats', 'Mean training loss of the live peers, nats per token', totals.loss)
  gauge(
    'murmur_swarm_validation_loss_nats',
    'Mean validation loss of the live peers, nats per token',
    totals.validationLoss,
  )
  gauge('murmur_swarm_tokens_per_second', 'Tokens that all live peers train on in a second', totals.tokensPerSecond)
  gauge(
    'murmur_swarm_consensus_distance',
    'Estimated root mean square distance of the parameters to their mean',
    totals.consensusDistance,
  )
  gauge(
    'murmur_swarm_exchange_success_ratio',
    'Share of the recent exchanges that succeeded, 0 to 1',
    totals.recentSuccess,
  )
  gauge(
    'murmur_swarm_training_share_ratio',
    "Share of the peers' wall time inside training steps, 0 to 1",
    totals.trainingShare,
  )
  gauge('murmur_swarm_pairs', 'Pairs of peers that exchanged or tried to', edges.length)
  gauge('murmur_swarm_steps', 'Highest local step of any peer', totals.step)
  counter('murmur_swarm_tokens_total', 'Tokens trained on by all peers', totals.tokens)
  counter('murmur_swarm_bytes_sent_total', 'Bytes that all peers sent in exchanges', totals.bytesSent)
  const present = new Gauge({
    name: 'murmur_swarm_peers',
    help: 'Peers by presence',
    labelNames: ['presence'],
    registers,
  })
  for (const presence of ['live', 'lost', 'left'] as const) present.set({ presence }, totals[presence])
  const staleness = new Gauge({
    name: 'murmur_swarm_staleness_steps',
    help: 'Staleness of all exchanges, local steps, by percentile',
    labelNames: ['percentile'],
    registers,
  })
  if (totals.staleness.bins.length > 0) {
    staleness.set({ percentile: '50' }, totals.staleness.p50)
    staleness.set({ percentile: '95' }, totals.staleness.p95)
    staleness.set({ percentile: '100' }, totals.staleness.max)
  }
  const exchanges = new Counter({
    name: 'murmur_swarm_exchanges_total',
    help: 'Exchanges by outcome, each once',
    labelNames: ['outcome'],
    registers,
  })
  exchanges.inc({ outcome: 'ok' }, totals.exchanges.ok)
  for (const [outcome, count] of Object.entries(totals.exchanges.failed)) exchanges.inc({ outcome }, count)
  const standing = new Gauge({
    name: 'murmur_alerts',
    help: 'Active alerts, by kind',
    labelNames: ['kind'],
    registers,
  })
  for (const { kind } of alerts) standing.inc({ kind })
  const shown = peers.filter(({ presence }) => presence !== 'left')
  peerMetrics(registers, shown)
  const costs = shown.map(({ id, name, cost }) => ({ cost, labels: { peer: id, name } }))
  return Registry.merge([registry, costMetrics('murmur_swarm', [totals]), costMetrics('murmur_peer', costs)])
}

function peerMetrics(registers: Registry[], shown: readonly PeerState[]): void {
  const gauge = (name: string, help: string, value: (peer: PeerState) => number | null): void => {
    const metric = new Gauge({ name, help, labelNames: ['peer', 'name'], registers })
    for (const peer of shown) {
      const known = value(peer)
      if (known !== null) metric.set({ peer: peer.id, name: peer.name }, known)
    }
  }
  const counter = (name: string, help: string, value: (peer: PeerState) => number) => {
    const metric = new Counter({ name, help, labelNames: ['peer', 'name'], registers })
    for (const peer of shown) metric.inc({ peer: peer.id, name: peer.name }, value(peer))
  }
  const limited = Map.groupBy(shown, site => site.delivery?.limitedBy)
  gauge('murmur_peer_up', '1 if the peer is live, 0 if it is lost', ({ presence }) => (presence === 'live' ? 1 : 0))
  gauge(
    'murmur_peer_last_seen_timestamp_seconds',
    'Time of its latest sign of life, Unix time',
    ({ lastSeenAt }) => lastSeenAt / 1000,
  )
  gauge('murmur_peer_paused', '1 while the peer is paused', ({ state }) => Number(state === 'paused'))
  gauge('murmur_peer_loss_nats', 'Training loss, nats per token', ({ loss }) => loss)
  gauge('murmur_peer_validation_loss_nats', 'Validation loss, nats per token', ({ validationLoss }) => validationLoss)
  gauge('murmur_peer_tokens_per_second', 'Tokens it trains on in a second', peer => peer.tokensPerSecond)
  gauge('murmur_peer_steps', 'Local steps finished', ({ step }) => step)
  gauge('murmur_peer_staleness_steps', 'Median staleness of its recent exchanges, local steps', peer => peer.staleness)
  gauge(
    'murmur_peer_consensus_distance',
    'Root mean square difference to its partners in recent exchanges',
    peer => peer.consensusDistance,
  )
  gauge('murmur_peer_memory_resident_bytes', 'Memory of its process', ({ memory }) => memory?.resident ?? null)
  gauge(
    'murmur_peer_memory_used_ratio',
    'Memory in use on its machine or in its container, 0 to 1',
    peer => peer.memory?.used ?? null,
  )
  gauge(
    'murmur_peer_update_density_ratio',
    'Share of the values in a sparse update, 0 to 1',
    peer => peer.delivery?.density ?? null,
  )
  gauge(
    'murmur_peer_update_period_steps',
    'Local steps between two sparse updates of a value',
    peer => peer.delivery?.period ?? null,
  )
  gauge(
    'murmur_peer_change_delivered_ratio',
    'Share of its change that has reached the shared model, 0 to 1',
    peer => peer.delivery?.delivered ?? null,
  )
  gauge('murmur_peer_processor_limited', '1 while its processor limits its sparse updates', ({ delivery }) =>
    delivery ? Number(delivery.limit === 'processor') : null,
  )
  gauge(
    'murmur_peer_link_limited_sites',
    "Sites whose sparse updates this peer's link limits, itself included",
    ({ id, delivery }) => limited.get(id)?.length ?? (delivery ? 0 : null),
  )
  counter('murmur_peer_tokens_total', 'Tokens trained on', ({ tokens }) => tokens)
  counter('murmur_peer_bytes_sent_total', 'Bytes sent in exchanges', ({ bytesSent }) => bytesSent)
  counter('murmur_peer_warnings_total', 'Warnings it recorded', ({ warnings }) => warnings)
}

/**
 * libp2p's own metrics as text, under names that `promtool check metrics` accepts: only counters end in `_total`, and times are
 * in seconds.
 */
async function meshMetrics(mesh: Registry): Promise<string> {
  const text = await mesh.metrics()
  const gauges = new Set(Array.from(text.matchAll(/^# TYPE (\w+)_total gauge$/gm), match => match[1]!))
  return text
    .replace(/^((?:# (?:HELP|TYPE) )?)(\w+)_total\b/gm, (whole, begin: string, name: string) =>
      gauges.has(name) ? begin + name : whole,
    )
    .replace(/^(# (?:HELP|TYPE) \w+)_milliseconds\b/gm, '$1_seconds')
    .replace(
      /^(\w+)_milliseconds(\{.*\})? (\S+)$/gm,
      (_, name: string, labels = '', value: string) =>
        `${name}_seconds${labels} ${Number(value) / (/variance/i.test(labels) ? 1e6 : 1000)}`,
    )
}

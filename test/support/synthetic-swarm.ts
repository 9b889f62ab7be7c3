import type { PastAlert } from '../../src/dashboard/api/alert.ts'
import type { Curves } from '../../src/dashboard/api/curves.ts'
import type { Exchange } from '../../src/dashboard/api/exchange.ts'
import type { PeerDetail } from '../../src/dashboard/api/peer-detail.ts'
import type { RunInfo } from '../../src/dashboard/api/run.ts'
import type { EdgeState, PeerState, SwarmState, Totals } from '../../src/dashboard/api/state.ts'
import { healthOf } from '../../src/dashboard/view/health.ts'

/** A made-up swarm whose state is a function of time, to look at the page with as many peers as one likes. */
export interface SyntheticSwarm {
  run(to: number): RunInfo
  state(at: number): SwarmState
  /** Raised up to a moment. */
  alerts(at: number): PastAlert[]
  exchanges(from: number, to: number): Exchange[]
  curves(to: number): Curves
  peer(id: string, at: number): PeerDetail
}

export interface SyntheticSwarmInit {
  peers: number
  mode: 'live' | 'replay'
  /** Milliseconds since the Unix epoch. */
  from: number
  /** Neighbours of each peer to either side with whom it exchanges, beside one far away. */
  reach: number
  /** Exchanges of the whole swarm in a second. */
  exchangesPerSecond: number
  /** What the names of the peers begin with. @default peer */
  name?: string
  /** Peers (by number) that vanish, or leave, at a moment. */
  lostAt?: Readonly<Record<number, number>>
  /** When those that vanished come back. */
  backAt?: Readonly<Record<number, number>>
  leftAt?: Readonly<Record<number, number>>
  /** Where the first peer answers questions. */
  chat?: string
}

const BACKENDS = ['onnx-cpu', 'onnx-webgpu', 'onnx-cuda', 'javascript']
const TOTAL_STEPS = 800
const SHARDS = ['embedding', 'block-0', 'block-1', 'head']

export function syntheticSwarm(init: SyntheticSwarmInit): SyntheticSwarm {
  const { from } = init
  const noise = (i: number, k: number) => {
    const x = Math.sin(i * 127.1 + k * 311.7) * 43758.5453
    return x - Math.floor(x)
  }
  const id = (i: number) => `12D3KooWSynthetic${String(i).padStart(5, '0')}`
  const seconds = (at: number) => Math.max(0, (at - from) / 1000)
  const nameOf = (i: number) => `${init.name ?? 'peer'}-${i + 1}`
  const isLost = (i: number, at: number) => (init.lostAt?.[i] ?? Infinity) <= at && at < (init.backAt?.[i] ?? Infinity)
  const lossOf = (i: number, at: number) => 2 + 3.5 * Math.exp(-seconds(at) / 60) + 0.15 * noise(i, 1)
  const pairs: [number, number][] = []
  for (let i = 0; i < init.peers; i++) {
    const others = [...Array(init.reach).keys()].map(k => (i + k + 1) % init.peers)
    for (const j of [...others, Math.floor(noise(i, 7) * init.peers)]) if (i !== j) pairs.push([i, j])
  }

  function peer(i: number, at: number): PeerState {
    const left = (init.leftAt?.[i] ?? Infinity) <= at
    const lost = isLost(i, at)
    const step = Math.min(TOTAL_STEPS, Math.floor(seconds(at) * (2 + 2 * noise(i, 2))))
    return {
      id: id(i),
      name: nameOf(i),
      known: 'events',
      presence: left ? 'left' : lost ? 'lost' : 'live',
      lastSeenAt: Math.min(at, lost ? init.lostAt![i]! : at, init.leftAt?.[i] ?? at),
      missingSince: left || lost ? (init.leftAt?.[i] ?? init.lostAt?.[i] ?? at) : null,
      state: 'training',
      detail: null,
      fraction: null,
      backend: BACKENDS[Math.floor(noise(i, 3) * BACKENDS.length)]!,
      shards: i % 5 === 4 ? SHARDS.slice(0, 2) : SHARDS,
      step,
      tokens: step * 512,
      tokensPerSecond: left || lost ? null : 1000 + 2000 * noise(i, 2),
      loss: step === 0 ? null : lossOf(i, at),
      validationLoss: null,
      staleness: Math.round(6 * noise(i, 4)),
      exchangePeriod: left || lost ? null : 4 + 8 * noise(i, 7),
      copyAge: null,
      consensusDistance: 0.002 + 0.01 * noise(i, 5),
      trainingShare: 0.9 + 0.09 * noise(i, 6),
      exchanges: { tried: step, ok: step, failed: {} },
      bytesSent: step * 40_000,
      bytesReceived: step * 40_000,
      memory: { resident: 4e8 + 1e8 * noise(i, 8), used: 0.4 },
      warnings: 0,
      lastWarning: null,
      cost: null,
    }
  }

  function edge([i, j]: [number, number], k: number, at: number): EdgeState {
    const [a, b] = id(i) < id(j) ? [id(i), id(j)] : [id(j), id(i)]
    const ok = 1 + Math.floor(seconds(at) * noise(k, 9))
    const bytes = Math.round(80_000 * ok)
    const last = { lastAt: at - 5000 * noise(k, 10), roundTripMs: 8 + 30 * noise(k, 11), staleness: k % 5 }
    const averaging = { ok, failed: 0, initiatedByA: ok, ...last, consensusDistance: 0.004 + 0.01 * noise(k, 12) }
    return {
      a,
      b,
      bytes,
      ...averaging,
      calls: 0,
      latest: { bytes: 81_234, outcome: 'ok' },
      callMs: null,
      path: null,
      answers: 0,
    }
  }

  function totals(peers: readonly PeerState[]): Totals {
    const live = peers.filter(each => each.presence === 'live')
    const counted = live.length > 0 ? live : peers
    const sum = (pick: (each: PeerState) => number | null) =>
      peers.reduce((total, each) => total + (pick(each) ?? 0), 0)
    const mean = (pick: (each: PeerState) => number | null) =>
      counted.length === 0 ? null : counted.reduce((total, each) => total + (pick(each) ?? 0), 0) / counted.length
    const tried = peers.reduce((total, each) => total + each.exchanges.tried, 0)
    return {
      live: live.length,
      lost: peers.filter(each => each.presence === 'lost').length,
      left: peers.filter(each => each.presence === 'left').length,
      step: Math.max(0, ...peers.map(each => each.step)),
      totalSteps: TOTAL_STEPS,
      totalTokens: null,
      done: Math.min(1, Math.max(0, ...peers.map(each => each.step)) / TOTAL_STEPS),
      unit: 'token',
      millisecondsLeft: 95_000,
      tokens: sum(each => each.tokens),
      tokensPerSecond: sum(each => each.tokensPerSecond),
      loss: mean(each => each.loss),
      validationLoss: null,
      trainingShare: mean(each => each.trainingShare),
      consensusDistance: counted.length < 2 ? null : 0.0061,
      exchanges: {
        tried: Math.ceil(tried * 1.02),
        ok: tried,
        failed: {
          busy: Math.ceil(tried * 0.01),
          'timed-out': Math.floor(tried * 0.005),
          unreachable: Math.floor(tried * 0.003),
          broken: Math.floor(tried * 0.002),
        },
      },
      recentSuccess: tried === 0 ? null : 0.984,
      staleness: {
        p50: 2,
        p95: 5,
        max: 9,
        bins: [3, 9, 14, 8, 4, 2, 1, 0, 0, 1].map((n, i) => ({ from: i, to: i, count: n * tried })),
      },
      bytesSent: sum(each => each.bytesSent),
      bytesPerToken: 78.1,
      cost: null,
      warnings: 0,
    }
  }

  return {
    run: to => ({
      version: '0.0.0',
      mode: init.mode,
      title: 'synthetic swarm',
      run: 'a'.repeat(64),
      specification: { name: 'synthetic', model: { kind: 'gpt', layers: 2 }, batch: 8, averaging: { period: 20 } },
      sources: [
        {
          kind: 'events',
          name: 'events.jsonl',
          state: init.mode === 'live' ? 'following' : 'ended',
          problem: null,
          damaged: 0,
        },
      ],
      from: init.peers === 0 ? null : from,
      to: init.peers === 0 ? null : to,
      lastActive: init.peers === 0 ? null : to,
      indexed: 1,
      revision: to,
      chat: init.chat ?? null,
      joinable: false,
      lostAfterMs: 5000,
      thresholds: {
        staleness: 20,
        exchangeSuccess: 0.9,
        roundTripMs: 5000,
        memory: 0.9,
        lossProgress: 0.001,
        consensusDistanceGrowth: 1.5,
      },
    }),
    state(at) {
      const peers = Array.from({ length: init.peers }, (_, i) => peer(i, at))
      const edges = pairs.map((pair, k) => edge(pair, k, at))
      const alerts = this.alerts(at).flatMap(({ until, ...alert }) => (until === null ? alert : []))
      const health = healthOf(peers, alerts, { totalSteps: TOTAL_STEPS })
      return { time: at, health, peers, edges, totals: totals(peers), alerts }
    },
    alerts(at) {
      const lost = Object.entries(init.lostAt ?? {}).filter(([, since]) => since <= at)
      return lost.map(([i, since]) => ({
        id: `peer-lost:${id(Number(i))}:${since}`,
        kind: 'peer-lost',
        level: 'warning',
        peer: id(Number(i)),
        message: `${nameOf(Number(i))} was lost: it stopped responding without announcing its departure`,
        value: 0,
        threshold: 0,
        since,
        until: isLost(Number(i), at) ? null : init.backAt![Number(i)]!,
      }))
    },
    exchanges(since, to) {
      const made: Exchange[] = []
      const every = 1000 / init.exchangesPerSecond
      for (let k = Math.floor((since - from) / every) + 1; k <= (to - from) / every && pairs.length > 0; k++) {
        const [i, j] = pairs[Math.floor(noise(k, 13) * pairs.length)]!
        const common = {
          kind: 'average' as const,
          id: `x${k}`,
          time: from + k * every,
          from: id(i),
          to: id(j),
          shard: SHARDS[k % 4]!,
          ms: 12,
          bytes: 81_234,
        }
        made.push({ ...common, outcome: k % 23 === 0 ? 'timed-out' : 'ok', staleness: k % 4, consensusDistance: 0.005 })
      }
      return made
    },
    peer(wanted, at) {
      const { peers, edges, totals } = this.state(at)
      const found = peers.find(each => each.id === wanted)!
      const means = Array.from({ length: 40 }, (_, k) => lossOf(peers.indexOf(found), from + (k * (at - from)) / 40))
      return {
        time: at,
        peer: found,
        edges: edges.filter(each => each.a === wanted || each.b === wanted),
        lossCurve: { means, stride: 10 },
        learningRate: 0.001,
        gradientNorm: 0.8,
        stepMs: 120,
        validation: null,
        staleness: totals.staleness,
        answered: found.exchanges,
        checkpoint: null,
        warnings: {},
        addresses: [],
      }
    },
    curves(to) {
      const times = Array.from({ length: 200 }, (_, i) => from + (i * (to - from)) / 200)
      const many = (value: (at: number) => number | null) => times.map(value)
      const loss = many(at => lossOf(0, at) + 0.05)
      const flat = (level: number, k: number) => many(at => level * (0.95 + 0.1 * noise(at - from, k)))
      return {
        times,
        bucketMs: (to - from) / 200,
        steps: times.map(at => Math.floor(seconds(at) * 4)),
        tokens: times.map(at => Math.floor(seconds(at) * 4) * 512 * init.peers),
        swarm: {
          loss,
          validationLoss: times.map((at, i) => (i % 20 === 19 ? lossOf(0, at) + 0.1 : null)),
          tokensPerSecond: flat(2000 * init.peers, 1),
          consensusDistance: many(at => 0.02 * Math.exp(-seconds(at) / 40) + 0.006),
          exchangeSuccess: flat(0.97, 2).map(value => Math.min(1, value!)),
          staleness: flat(2, 3),
          roundTripMs: flat(14, 4),
          bytesPerToken: flat(78, 5),
          trainingShare: flat(0.94, 6),
          peers: many(() => init.peers),
        },
        bytesSent: null,
        lossRange: { least: loss.map(value => value! - 0.1), greatest: loss.map(value => value! + 0.12) },
        peers: Array.from({ length: Math.min(64, init.peers) }, (_, i) => ({
          id: id(i),
          loss: many(at => lossOf(i, at) + 0.1 * noise(at, i)),
        })),
      }
    },
  }
}

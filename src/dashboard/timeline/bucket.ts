/** The most peers that get a loss curve of their own. */
export const MAX_CURVES = 64

/** The most peers whose presence and tokens in a bucket are counted. */
export const MAX_COUNTED = 4096

/** Sums of a stretch of time, which add up. */
export interface Bucket {
  /** Most local steps of a peer, and tokens of all peers so far, as last reported in it. */
  step: number
  tokensSoFar: number
  loss: Mean
  least: number
  greatest: number
  validation: Mean
  metrics: Map<string, Mean>
  tokens: number
  /** The tokens reported in it, without those whose traffic lies before the first heartbeat that was heard. */
  observedTokens: number
  squaredDistance: Mean
  tried: number
  ok: number
  staleness: Mean
  ms: Mean
  bytes: number
  stepMs: number
  wallMs: number
  /** The peers that were present, with one bit for each. */
  peers: Uint32Array
  peerLoss: Mean[]
}

interface Mean {
  sum: number
  count: number
}

export function emptyBucket(): Bucket {
  const mean = (): Mean => ({ sum: 0, count: 0 })
  return {
    step: 0,
    tokensSoFar: 0,
    loss: mean(),
    least: Number.POSITIVE_INFINITY,
    greatest: Number.NEGATIVE_INFINITY,
    validation: mean(),
    metrics: new Map(),
    tokens: 0,
    observedTokens: 0,
    squaredDistance: mean(),
    tried: 0,
    ok: 0,
    staleness: mean(),
    ms: mean(),
    bytes: 0,
    stepMs: 0,
    wallMs: 0,
    peers: new Uint32Array(MAX_COUNTED / 32),
    peerLoss: [],
  }
}

/** Adds one peer's training loss to a bucket. `peer` is its index. */
export function addLoss(bucket: Bucket, peer: number, loss: number): void {
  if (!Number.isFinite(loss)) return
  addTo(bucket.loss, loss)
  bucket.least = Math.min(bucket.least, loss)
  bucket.greatest = Math.max(bucket.greatest, loss)
  if (peer >= MAX_CURVES) return
  bucket.peerLoss[peer] ??= { sum: 0, count: 0 }
  addTo(bucket.peerLoss[peer], loss)
}

export function addMetric({ metrics }: Bucket, name: string, value: number): void {
  if (Number.isFinite(value)) metrics.set(name, sumOf(metrics.get(name), { sum: value, count: 1 }))
}

export function joinBuckets(one: Bucket, other: Bucket): Bucket {
  const curves = Math.max(one.peerLoss.length, other.peerLoss.length)
  return {
    step: Math.max(one.step, other.step),
    tokensSoFar: Math.max(one.tokensSoFar, other.tokensSoFar),
    loss: sumOf(one.loss, other.loss),
    least: Math.min(one.least, other.least),
    greatest: Math.max(one.greatest, other.greatest),
    validation: sumOf(one.validation, other.validation),
    metrics: new Map(
      [...one.metrics.keys(), ...other.metrics.keys()].map(name => [
        name,
        sumOf(one.metrics.get(name), other.metrics.get(name)),
      ]),
    ),
    tokens: one.tokens + other.tokens,
    observedTokens: one.observedTokens + other.observedTokens,
    squaredDistance: sumOf(one.squaredDistance, other.squaredDistance),
    tried: one.tried + other.tried,
    ok: one.ok + other.ok,
    staleness: sumOf(one.staleness, other.staleness),
    ms: sumOf(one.ms, other.ms),
    bytes: one.bytes + other.bytes,
    stepMs: one.stepMs + other.stepMs,
    wallMs: one.wallMs + other.wallMs,
    peers: one.peers.map((bits, i) => bits | other.peers[i]!),
    peerLoss: Array.from({ length: curves }, (_, i) => sumOf(one.peerLoss[i], other.peerLoss[i])),
  }
}

export function addTo(mean: Mean, value: number): void {
  if (!Number.isFinite(value)) return
  mean.sum += value
  mean.count++
}

function sumOf(one: Mean | undefined, other: Mean | undefined): Mean {
  return { sum: (one?.sum ?? 0) + (other?.sum ?? 0), count: (one?.count ?? 0) + (other?.count ?? 0) }
}

export function meanOf(mean: Mean | undefined): number | null {
  return mean && mean.count > 0 ? mean.sum / mean.count : null
}

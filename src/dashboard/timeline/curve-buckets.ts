import {
  ALL_PEERS,
  ALL_SHARDS,
  type CallsEvent,
  type ExchangeEvent,
  type Recorded,
  type StatusEvent,
} from '../../core/events/telemetry.ts'
import { areMany } from '../../core/mesh/spread.ts'
import { MOST_METRICS } from '../../run/records/report-schema.ts'
import { servesOthers } from '../../run/records/run-length.ts'
import type { CurveName, Curves, Series } from '../api/curves.ts'
import {
  addLoss,
  addMetric,
  addTo,
  type Bucket,
  emptyBucket,
  joinBuckets,
  MAX_COUNTED,
  MAX_CURVES,
  meanOf,
} from './bucket.ts'
import { consensusEstimate } from './consensus-estimate.ts'
import { finite } from './edge-record.ts'
import { ExchangeReporters } from './exchange-reporters.ts'
import { tellingFirst } from './metric-order.ts'
import type { Observation } from './observation.ts'
import { reportedCalls } from './reported-calls.ts'
import { reportedExchanges } from './reported-exchanges.ts'

const MAX_BUCKETS = 512
const FIRST_BUCKET_MS = 250

/** Milliseconds in which a live peer sends something: steps and heartbeats may be longer than buckets. */
const PRESENT_MS = 10_000

/** Heartbeats and their samples grow apart by less than so many milliseconds for each peer. A longer gap is a pause. */
const GAP_PER_PEER_MS = 3000
/** A peer that reports no tokens for this many times its latest interval has stopped. */
const STOPPED_AFTER = 3

/** A peer's latest report of its tokens. */
interface TokenCount {
  tokens: number
  /** When the peer reported, and (in the next field) how many milliseconds its latest tokens took. */
  time: number
  took: number
}

/**
 * Curves of a run of any length, as sums over at most 512 stretches of time in which something was recorded; when there are more,
 * neighbours are joined. The days between a run and its continuation take no buckets.
 */
export class CurveBuckets {
  #bucketMs = FIRST_BUCKET_MS
  /** The buckets by their numbers, which count from the epoch. */
  #buckets = new Map<number, Bucket>()
  #first = Number.POSITIVE_INFINITY
  /**
   * The index of each counted peer. After the first `MAX_CURVES`, peers are in the order of their latest observation.
   */
  readonly #indices = new Map<string, number>()
  #hasForgotten = false
  readonly #tokens = new Map<string, TokenCount>()
  readonly #reporters = new ExchangeReporters()
  /** The hosts of later stages that write records. Their updates are not steps of the run. */
  readonly #serving = new Set<string>()
  readonly #metrics = new Set<string>()
  /**
   * The distance in each peer's latest averaging round, until a step follows it. The rounds of the final mean never
   * count, since all but the first compare models that are equal already.
   */
  readonly #roundDistances = new Map<string, number>()
  #tokensSoFar = 0
  #latest = 0
  /**
   * How long a peer counts as present after an observation. It grows in a large swarm, whose peers are heard minutes
   * apart.
   */
  #presentMs = PRESENT_MS

  add(observation: Observation): void {
    const { by, time } = observation
    this.#reporters.note(observation)
    this.#latest = Math.max(this.#latest, time)
    const bucket = this.#bucketAt(time)
    const index = this.#markPresent(bucket, by)
    switch (observation.type) {
      case 'step': {
        const { merged = 1 } = observation
        bucket.stepMs += merged * observation.stepMs
        bucket.wallMs += merged * observation.wallMs
        if (!this.#serving.has(by)) bucket.step = Math.max(bucket.step, observation.step)
        addLoss(bucket, index, observation.loss)
        this.#addRoundDistance(bucket, by)
        bucket.observedTokens += observation.tokens - (this.#tokens.get(by)?.tokens ?? 0)
        this.#addTokens(by, observation.tokens, time, merged * observation.wallMs)
        return
      }
      case 'heartbeat': {
        if (this.#reporters.records(by)) return // its own records are more exact
        for (const exchange of reportedExchanges(observation)) this.#addExchange(bucket, exchange)
        for (const calls of reportedCalls(observation)) this.#addBytes(bucket, calls)
        this.#addStatus(bucket, by, observation.status, time, true)
        return
      }
      case 'trainer':
        if (servesOthers(observation)) this.#serving.add(by)
        else this.#serving.delete(by)
        return
      case 'status':
        if (this.#isUnheard(observation.peer)) this.#addStatus(bucket, observation.peer, observation, time)
        return
      case 'evaluation':
        addTo(bucket.validation, observation.loss)
        this.#addMetrics(bucket, observation.metrics)
        return
      case 'exchange':
        if (observation.outcome === 'ok' && this.#isUnheard(observation.partner))
          this.#markPresent(bucket, observation.partner)
        this.#addExchange(bucket, observation)
        return
      case 'calls':
        this.#addBytes(bucket, observation)
        return
      case 'final-mean': {
        // This distance is to the mean, so it is turned into the one of pairs from which the curve is estimated.
        const { size } = this.#indices
        this.#roundDistances.delete(by)
        addTo(bucket.squaredDistance, (observation.distance ** 2 * 2 * size) / (size - 1))
        return
      }
    }
  }

  curves(): Curves {
    const numbers = this.#shown()
    const series = (value: (bucket: Bucket, number: number) => number | null): Series =>
      numbers.map(number => {
        const bucket = this.#buckets.get(number)
        return bucket ? finite(value(bucket, number)) : null
      })
    const upTo = Math.floor(this.#reportedUpTo() / this.#bucketMs)
    const ratio = (part: number, whole: number) => (whole > 0 ? part / whole : null)
    const peers = this.#indices.size
    const ids = [...this.#indices.keys()]
    // Nobody reports the traffic between two unheard peers.
    const knowsBytes = areMany(peers)
      ? ids.every(peer => this.#reporters.records(peer))
      : ids.filter(peer => this.#isUnheard(peer)).length < 2
    // Exchanges may be many buckets apart, so a ratio within each bucket would say nothing about the run.
    const soFar = { bytes: 0, tokens: 0 }
    const bytesPerToken = numbers.map(number => {
      const { bytes = 0, observedTokens = 0 } = this.#buckets.get(number) ?? {}
      soFar.bytes += bytes
      soFar.tokens += observedTokens
      return knowsBytes ? finite(ratio(soFar.bytes, soFar.tokens)) : null
    })
    const swarm: Record<CurveName, Series> = {
      loss: series(({ loss }) => meanOf(loss)),
      validationLoss: series(({ validation }) => meanOf(validation)),
      tokensPerSecond: series(({ tokens, wallMs }, number) =>
        number < upTo && (tokens > 0 || wallMs > 0) ? (1000 * tokens) / this.#bucketMs : null,
      ),
      consensusDistance: series(({ squaredDistance }) => consensusEstimate(meanOf(squaredDistance), peers)),
      exchangeSuccess: series(({ ok, tried }) => ratio(ok, tried)),
      staleness: series(({ staleness }) => meanOf(staleness)),
      roundTripMs: series(({ ms }) => meanOf(ms)),
      bytesPerToken,
      trainingShare: series(({ stepMs, wallMs }) => ratio(stepMs, wallMs)),
      peers: this.#present(numbers),
    }
    const named = [...this.#indices].filter(([, index]) => index < MAX_CURVES)
    return {
      times: numbers.map(number => number * this.#bucketMs),
      bucketMs: this.#bucketMs,
      steps: rising(series(({ step }) => step)),
      tokens: rising(series(({ tokensSoFar }) => tokensSoFar)),
      swarm,
      bytesSent: knowsBytes ? soFar.bytes : null,
      ...(this.#metrics.size > 0 && {
        metrics: [...this.#metrics].sort(tellingFirst).map(name => ({
          name,
          values: series(({ metrics }) => meanOf(metrics.get(name))),
        })),
      }),
      lossRange: { least: series(({ least }) => least), greatest: series(({ greatest }) => greatest) },
      peers: named
        .map(([id, index]) => ({ id, loss: series(({ peerLoss }) => meanOf(peerLoss[index])) }))
        .filter(({ loss }) => loss.some(value => value !== null)),
    }
  }

  /** Buckets for which a live peer may record nothing. */
  get #reach(): number {
    return Math.ceil(this.#presentMs / this.#bucketMs)
  }

  /** Numbers of the buckets that have something, with the first and the last empty one of each pause between them. */
  #shown(): number[] {
    const numbers: number[] = []
    for (const number of [...this.#buckets.keys()].sort((a, b) => a - b)) {
      const pause = (numbers.at(-1) ?? number) + this.#reach + 1
      if (pause < number) numbers.push(...new Set([pause, number - 1]))
      numbers.push(number)
    }
    return numbers
  }

  /** How many peers sent something in each bucket or shortly before. */
  #present(numbers: readonly number[]): number[] {
    const seen = new Uint32Array(Math.ceil(this.#indices.size / 32))
    return numbers.map((number, i) => {
      seen.fill(0)
      for (let k = i; k >= 0 && numbers[k]! >= number - this.#reach; k--) {
        const bits = this.#buckets.get(numbers[k]!)?.peers
        if (bits) for (let word = 0; word < seen.length; word++) seen[word]! |= bits[word]!
      }
      return bitsOf(seen)
    })
  }

  /** Whether a peer is known only from the records of others. */
  #isUnheard(peer: string): boolean {
    return peer !== ALL_PEERS && !this.#reporters.hears(peer)
  }

  /** Marks a peer as present in a bucket. @returns the peer's index */
  #markPresent(bucket: Bucket, peer: string): number {
    const index = this.#indexOf(peer)
    bucket.peers[index >> 5]! |= 1 << (index & 31)
    return index
  }

  #addStatus(
    bucket: Bucket,
    peer: string,
    status: Pick<StatusEvent, 'loss' | 'tokens' | 'step' | 'shards' | 'tokensPerSecond' | 'state'> & {
      intervalMs?: number
    },
    time: number,
    isHeartbeat = false,
  ): void {
    const index = this.#markPresent(bucket, peer)
    if (!servesOthers({ shards: status.shards ?? [] })) bucket.step = Math.max(bucket.step, status.step)
    if (status.loss !== null) addLoss(bucket, index, status.loss)
    const { intervalMs = 0, tokens, tokensPerSecond } = status
    const before = this.#tokens.get(peer)
    // A peer that starts again reports no tokens until it has its checkpoint, whose tokens are not new.
    if (status.state === 'joining' && tokens === 0) return
    bucket.observedTokens += tokens - (before?.tokens ?? (isHeartbeat ? tokens : 0))
    const took = time - (before?.time ?? time)
    const { size } = this.#indices
    if (areMany(size))
      this.#presentMs = Math.max(this.#presentMs, Math.min(Math.max(took, intervalMs), GAP_PER_PEER_MS * size))
    // Without the tokens before a first, rare heartbeat, the swarm would seem to speed up while its peers are heard.
    const presumed = !before && intervalMs > PRESENT_MS ? Math.min(tokens, (tokensPerSecond * intervalMs) / 1000) : 0
    this.#addTokens(peer, tokens, time, presumed > 0 ? (1000 * presumed) / tokensPerSecond : took, presumed)
  }

  #addMetrics(bucket: Bucket, metrics: Readonly<Record<string, number>>): void {
    for (const [name, value] of Object.entries(metrics)) {
      if (this.#metrics.size < MOST_METRICS) this.#metrics.add(name)
      if (this.#metrics.has(name)) addMetric(bucket, name, value)
    }
  }

  #addBytes(bucket: Bucket, { role, partner, bytesSent, bytesReceived }: CallsEvent | ExchangeEvent): void {
    // The partner's own records count what it sent back; its heartbeats do not.
    const both = role === 'initiator' && this.#reporters.hears(partner) && !this.#reporters.records(partner)
    bucket.bytes += bytesSent + (both || this.#isUnheard(partner) ? bytesReceived : 0)
  }

  #addExchange(bucket: Bucket, event: Recorded<ExchangeEvent>): void {
    const initiated = event.role === 'initiator'
    this.#addBytes(bucket, event)
    // Each exchange once: both sides report it, and a publication counts at its receivers.
    if (!initiated && (event.partner === ALL_PEERS || this.#reporters.hears(event.partner))) return
    const ok = event.outcome === 'ok'
    bucket.tried += event.merged ?? 1
    if (!ok) return
    bucket.ok += event.merged ?? 1
    if (event.shard === ALL_SHARDS && this.#reporters.records(event.by))
      this.#roundDistances.set(event.by, event.distance)
    else addTo(bucket.squaredDistance, event.distance ** 2)
    addTo(bucket.staleness, event.staleness)
    if (event.bytesSent > 0) addTo(bucket.ms, event.ms)
  }

  #addRoundDistance(bucket: Bucket, peer: string): void {
    const distance = this.#roundDistances.get(peer)
    if (distance !== undefined) addTo(bucket.squaredDistance, distance ** 2)
    this.#roundDistances.delete(peer)
  }

  /** Up to when all training peers have reported their tokens: a step is reported when it ends. */
  #reportedUpTo(): number {
    let upTo = this.#latest
    for (const { time, took } of this.#tokens.values()) {
      if (this.#latest - time < STOPPED_AFTER * took) upTo = Math.min(upTo, time)
    }
    return upTo
  }

  /**
   * Spreads a peer's tokens over the time in which it trained on them, since a step may be longer than a bucket. This
   * may join buckets.
   */
  #addTokens(by: string, tokens: number, time: number, took: number, presumed = 0): void {
    const before = this.#tokens.get(by)
    this.#tokens.set(by, { tokens, time, took })
    // A peer that seems new may be a forgotten one that is back: the tokens of its first report may have been counted.
    this.#tokensSoFar += tokens - (before?.tokens ?? (this.#hasForgotten ? tokens : 0))
    this.#bucketAt(time).tokensSoFar = this.#tokensSoFar
    // The first report does not show when they were trained on.
    const more = before ? Math.max(0, tokens - before.tokens) : presumed
    if (more === 0) return
    while (took / this.#bucketMs > MAX_BUCKETS / 2) this.#join()
    const last = this.#numberOf(time)
    const first = Math.min(last, this.#numberOf(time - took))
    for (let number = first; number <= last; number++) {
      const begin = Math.max(time - took, number * this.#bucketMs)
      const end = Math.min(time, (number + 1) * this.#bucketMs)
      this.#bucket(number).tokens += first === last && !presumed ? more : (more * Math.max(0, end - begin)) / took
    }
    while (this.#buckets.size > MAX_BUCKETS) this.#join()
  }

  #indexOf(peer: string): number {
    const known = this.#indices.get(peer)
    if (known !== undefined && known < MAX_CURVES) return known
    const index = known ?? (this.#indices.size < MAX_COUNTED ? this.#indices.size : this.#forgetOldest())
    this.#indices.delete(peer) // to the end
    this.#indices.set(peer, index)
    return index
  }

  /** Forgets the peer heard from longest ago, but none that has a loss curve. @returns its index, for another peer */
  #forgetOldest(): number {
    const [peer, index] = this.#indices.entries().find(([, index]) => index >= MAX_CURVES)!
    this.#indices.delete(peer)
    this.#tokens.delete(peer)
    this.#roundDistances.delete(peer)
    this.#hasForgotten = true
    return index
  }

  #bucketAt(time: number): Bucket {
    if (this.#buckets.size === 0) this.#first = Math.floor(time / this.#bucketMs)
    while (this.#buckets.size >= MAX_BUCKETS && !this.#buckets.has(this.#numberOf(time))) this.#join()
    return this.#bucket(this.#numberOf(time))
  }

  #bucket(number: number): Bucket {
    const bucket = this.#buckets.get(number) ?? emptyBucket()
    this.#buckets.set(number, bucket)
    return bucket
  }

  /**
   * Returns the number of a time's bucket. A time before the beginning, by a clock that was late, counts as the
   * beginning.
   */
  #numberOf(time: number): number {
    return Math.max(this.#first, Math.floor(time / this.#bucketMs))
  }

  #join(): void {
    const joined = new Map<number, Bucket>()
    for (const [number, bucket] of this.#buckets) {
      const half = Math.floor(number / 2)
      const other = joined.get(half)
      joined.set(half, other ? joinBuckets(other, bucket) : bucket)
    }
    this.#buckets = joined
    this.#first = Math.floor(this.#first / 2)
    this.#bucketMs *= 2
  }
}

/** Returns the running maximum, so that a peer that resumes an earlier checkpoint takes nothing back. */
function rising(values: Series): number[] {
  let most = 0
  return values.map(value => {
    most = Math.max(most, value ?? 0)
    return most
  })
}

function bitsOf(words: Uint32Array): number {
  let count = 0
  for (let word of words) for (; word !== 0; word &= word - 1) count++
  return count
}

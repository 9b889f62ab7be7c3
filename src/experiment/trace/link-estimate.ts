import { mean } from 'd3-array'
import { median } from '../../core/math/median.ts'
import type { MeasuredLinks } from '../../network/simulation/links.ts'
import type { ObservedExchange, PeerTrace } from './peer-trace.ts'

interface Line {
  /** The one-way latency, in milliseconds. */
  latency: number
  /** Megabits a second. */
  bandwidth: number
}

interface Observation {
  bytes: number
  ms: number
  /** Messages in sequence: each waits for the one before. */
  messages: number
  kind: ObservedExchange['kind']
  /** Mean milliseconds of waiting for steps to end. */
  waited: number
}

/** One-way messages of a pairwise exchange: opening the stream, offer, values and commit, each with its answer. */
const PAIRWISE_MESSAGES = 8
/** Fewest exchanges of a pair that give it an estimate of its own. */
const PAIR_OBSERVATIONS = 20
/** Ends of steps for which the initiator of a pairwise exchange waits: to apply its delta. */
const STEPS_AWAITED = 1
/** Sizes that differ by a smaller factor cannot separate latency from bandwidth. */
const DISTINCT = 2
/**
 * If all exchanges have one size, their time counts as bandwidth from this many bytes on, and below that as latency.
 */
const LARGE = 64 * 1024
/** The link that is assumed without any usable exchange. */
const UNKNOWN: Line = { latency: 0.1, bandwidth: 10_000 }
const MOST_BANDWIDTH = 1_000_000
/** A bit a millisecond is a kilobit a second. */
const KILO = 1000

/**
 * Estimates latency and bandwidth from the duration of exchanges: ms = messages * latency + bytes / bandwidth. For pairwise
 * exchanges of one size (powers of two) it takes their mean duration minus the mean wait for the end of a step, because the
 * simulator adds that wait again; if nothing is left, the fastest exchange. A round takes a ring's 2 (n - 1) messages. Its duration
 * is that of the peer that arrived last, for which the others waited. Means and not minima, because delays on busy machines add up.
 * The slope is the median over all pairs of sizes (Theil 1950, Sen 1968).
 */
export function estimateLinks(traces: readonly PeerTrace[]): MeasuredLinks {
  const places = new Map(traces.map(({ peer }, place) => [peer, place]))
  const all: Observation[] = roundsOf(traces)
  const pairs = new Map<string, Observation[]>()
  const waited = STEPS_AWAITED * meanWait(traces)
  for (const [place, { exchanges }] of traces.entries()) {
    for (const { kind, partner, bytes, ms } of exchanges) {
      if (kind === 'round') continue
      const observation = { kind, bytes, ms, messages: PAIRWISE_MESSAGES, waited }
      all.push(observation)
      const other = partner === undefined ? undefined : places.get(partner)
      if (other === undefined) continue
      const key = `${Math.min(place, other)} ${Math.max(place, other)}`
      const own = pairs.get(key) ?? []
      own.push(observation)
      pairs.set(key, own)
    }
  }
  const known = [...pairs].filter(([, own]) => own.length >= PAIR_OBSERVATIONS).sort(([a], [b]) => (a < b ? -1 : 1))
  return {
    kind: 'measured',
    peers: traces.length,
    ...line(all),
    pairs: known.map(([key, own]) => {
      const [a, b] = key.split(' ').map(Number)
      return { between: [a!, b!], ...line(own) }
    }),
    jitter: 0,
    loss: 0,
  }
}

/** Returns each averaging round with the duration of the peer that waited least, which is the last to arrive. */
function roundsOf(traces: readonly PeerTrace[]): Observation[] {
  const messages = 2 * Math.max(1, traces.length - 1)
  const rounds = new Map<string, Observation>()
  for (const { id, kind, bytes, ms } of traces.flatMap(trace => trace.exchanges)) {
    if (kind === 'round' && ms < (rounds.get(id)?.ms ?? Infinity))
      rounds.set(id, { kind, bytes, ms, messages, waited: 0 })
  }
  return [...rounds.values()]
}

function line(observations: readonly Observation[]): Line {
  const points = typicalBySize(observations)
  const first = points[0]
  if (!first) return UNKNOWN
  const slopes = points.flatMap((a, i) =>
    points
      .slice(i + 1)
      .filter(b => b.messages === a.messages && b.bytes >= DISTINCT * a.bytes)
      .map(b => (b.ms - a.ms) / (b.bytes - a.bytes)),
  )
  if (slopes.length === 0) {
    const { bytes, ms, messages } = first
    return bytes >= LARGE
      ? { latency: 0, bandwidth: megabits(ms / bytes) }
      : { latency: ms / messages, bandwidth: UNKNOWN.bandwidth }
  }
  const slope = Math.max(0, median(slopes))
  const latency = median(points.map(({ bytes, ms, messages }) => Math.max(0, ms - slope * bytes) / messages))
  return { latency, bandwidth: megabits(slope) }
}

/** One observation for each size, kind and number of messages. */
function typicalBySize(observations: readonly Observation[]): Observation[] {
  const classes = Map.groupBy(
    observations.filter(({ bytes }) => bytes > 0),
    ({ bytes, messages, kind }) => `${kind} ${messages} ${Math.floor(Math.log2(bytes))}`,
  )
  return [...classes.values()].map(typical).sort((a, b) => a.bytes - b.bytes)
}

function typical(alike: readonly Observation[]): Observation {
  const { kind, messages, waited } = alike[0]!
  const ms = mean(alike, ({ ms }) => ms)! - waited
  const fastest = Math.min(...alike.map(({ ms }) => ms))
  return { kind, messages, waited, bytes: mean(alike, ({ bytes }) => bytes)!, ms: ms > 0 ? ms : fastest }
}

/** Mean milliseconds from a random moment to the end of the step under way: E[T^2] / 2 E[T]. */
function meanWait(traces: readonly PeerTrace[]): number {
  let sum = 0
  let squares = 0
  for (const { steps } of traces) {
    for (const ms of steps) {
      sum += ms
      squares += ms * ms
    }
  }
  return sum > 0 ? squares / (2 * sum) : 0
}

/** Converts a slope in milliseconds a byte to a bandwidth in megabits a second. */
function megabits(slope: number): number {
  return slope > 0 ? Math.min(MOST_BANDWIDTH, 8 / slope / KILO) : MOST_BANDWIDTH
}

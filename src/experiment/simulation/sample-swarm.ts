import type { ParameterLayout } from '../../core/model/layout.ts'
import { addScaled, consensusDistance, meanVector, sumOfSquares } from '../../core/vectors/vector.ts'
import type { CellSample, SiteScore } from '../cell-record.ts'
import type { Scorer } from '../cells/scorer.ts'

/** Up to this many peers, every local model is evaluated for every sample. */
export const ALL_EVALUATED = 32

/**
 * The number of evenly spaced peers that represent a larger swarm until its last sample, and any swarm when pairs are
 * compared.
 */
const REPRESENTATIVES = 8

/** A live peer's parameters. */
export interface PeerSample {
  parameters: Float32Array
  /** The peer's number in its cell, which is one run of an experiment. @default its index among the sampled peers */
  site?: number | undefined
  /** The peer's weight in the averaged model. @default 1 */
  weight?: number | undefined
  /** The expert that the parameters hold beside the trunk. @default 0, as in a model without experts */
  expert?: number
  /** The stage or slice that the parameters belong to, if the model is split. @default 0 */
  part?: number
  /** The names of the shards that the peer trains; the others are copies. @default all */
  trains?: readonly string[] | undefined
}

/**
 * Measures a swarm at this moment: the validation losses of the averaged model and of the peers' own, and the consensus
 * distance. The averaged model has the mean of the trunk over all peers, and of each expert over those that train it.
 * @param peers at least one peer. Their parameters are copied before anything is awaited.
 * @param scoresAll whether every site is scored even in a large swarm
 */
export async function sampleSwarm(
  scorer: Scorer,
  peers: readonly PeerSample[],
  scoresAll = false,
): Promise<Omit<CellSample, 'tokens' | 'time' | 'bytes'>> {
  const everywhere = meanOfTrainers(peers, scorer.layout)
  const groups = groupsOf(peers, everywhere, scorer.trunkLength)
  const perPeer = (of: (group: ExpertGroup) => number) =>
    groups.values().reduce((sum, group) => sum + of(group) * (group.vectors.length / peers.length), 0)
  const distance = perPeer(({ vectors, mean }) => consensusDistance(vectors, mean))
  const squares = perPeer(({ mean }) => sumOfSquares(mean))
  const stride = Math.ceil(peers.length / REPRESENTATIVES)
  const all = peers.map(({ parameters, expert = 0, site }, i) => ({ parameters, expert, site: site ?? i }))
  const some = all.filter((_, i) => i % stride === 0)
  const pairs = comparePairs(some.map(({ parameters }) => parameters.subarray(0, scorer.trunkLength)))
  const evaluated = scoresAll || peers.length <= ALL_EVALUATED ? all : some
  const sites = await scoreSites(
    scorer,
    evaluated.map(peer => ({ ...peer, parameters: peer.parameters.slice() })),
  )
  const losses = sites.map(({ loss }) => loss).filter(Number.isFinite)
  const accuracies = sites.flatMap(({ metrics }) => metrics?.accuracy ?? [])
  // What an expert without a live host knew is lost: the mean of the others takes its place.
  const { loss: lossMean, metrics } = await scorer.evaluate(expert => groups.get(expert)?.mean ?? everywhere)
  return {
    lossMean,
    ...(Object.keys(metrics).length > 0 && { metrics }),
    lossOfPeersMean: losses.reduce((sum, loss) => sum + loss, 0) / losses.length,
    lossOfWorstPeer: Math.max(...losses),
    ...(accuracies.length > 0 && { accuracyOfWorstPeer: Math.min(...accuracies) }),
    sites,
    consensusDistance: distance,
    relativeConsensusDistance: squares > 0 ? distance / squares : 0,
    ...pairs,
  }
}

/** Gives each of `length` sites the scores of the initial model, which was evaluated only once for each expert. */
export function atAllSites<T extends Pick<CellSample, 'sites'>>(initial: T, length: number): T {
  const scores = initial.sites!
  return { ...initial, sites: Array.from({ length }, (_, site) => ({ ...scores[site % scores.length]!, site })) }
}

/** Evaluates each peer's model. Neighbours with equal parameters, as in lockstep, are evaluated once. */
async function scoreSites(
  scorer: Scorer,
  peers: readonly (PeerSample & { site: number; expert: number })[],
): Promise<SiteScore[]> {
  const scores: SiteScore[] = []
  for (const [i, { site, parameters, expert }] of peers.entries()) {
    const before = peers[i - 1]
    const isSame = before?.expert === expert && before.parameters.every((value, k) => value === parameters[k])
    const { loss, metrics = {} } = isSame
      ? scores[i - 1]!
      : await scorer.evaluate(asked => (asked === expert ? parameters : undefined))
    scores.push({ site, loss, ...(Object.keys(metrics).length > 0 && { metrics }) })
  }
  return scores
}

function weightedMean(peers: readonly PeerSample[], offset: number, length: number): Float32Array {
  const mean = new Float32Array(length)
  const total = peers.reduce((sum, { weight = 1 }) => sum + weight, 0)
  for (const { parameters, weight = 1 } of peers)
    addScaled(mean, parameters.subarray(offset, offset + length), weight / total)
  return mean
}

/** Averages each shard over the peers that train it, or over all copies where nobody does. */
function meanOfTrainers(peers: readonly PeerSample[], { shards }: ParameterLayout): Float32Array {
  const mean = weightedMean(peers, 0, peers[0]!.parameters.length)
  for (const { name, offset, length } of shards) {
    const trainers = peers.filter(({ trains }) => trains?.includes(name) ?? true)
    if (trainers.length === 0 || trainers.length === peers.length) continue
    mean.set(weightedMean(trainers, offset, length), offset)
  }
  return mean
}

/** The hosts of an expert. */
interface ExpertGroup {
  vectors: readonly Float32Array[]
  /** The trunk's mean over all peers, followed by the expert's mean over its hosts. */
  mean: Float32Array
}

function groupsOf(
  peers: readonly PeerSample[],
  meanOfAll: Float32Array,
  trunkLength: number,
): Map<number, ExpertGroup> {
  const groups = new Map<number, ExpertGroup>()
  for (const [expert, hosts] of Map.groupBy(peers, ({ expert = 0 }) => expert)) {
    const vectors = hosts.map(({ parameters }) => parameters)
    const mean = meanOfAll.slice()
    mean.set(meanVector(vectors.map(vector => vector.subarray(trunkLength))), trunkLength)
    groups.set(expert, { vectors, mean })
  }
  return groups
}

/**
 * Returns the largest distance and the smallest cosine of any two vectors: 0 and 1 if all are equal, or for just one.
 */
export function comparePairs(
  vectors: readonly Float32Array[],
): Required<Pick<CellSample, 'largestPairDistance' | 'smallestPairCosine'>> {
  const squares = vectors.map(sumOfSquares)
  let largest = 0
  let smallest = 1
  for (const [i, a] of vectors.entries()) {
    for (let j = 0; j < i; j++) {
      const b = vectors[j]!
      let distance = 0
      let product = 0
      for (let k = 0; k < a.length; k++) {
        distance += (a[k]! - b[k]!) ** 2
        product += a[k]! * b[k]!
      }
      largest = Math.max(largest, distance)
      // Equal vectors have a cosine of exactly 1, whatever the rounding of their squares.
      if (distance > 0) smallest = Math.min(smallest, product / Math.sqrt(squares[i]! * squares[j]!))
    }
  }
  return { largestPairDistance: Math.sqrt(largest), smallestPairCosine: smallest }
}

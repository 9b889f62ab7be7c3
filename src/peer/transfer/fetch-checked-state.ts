import { lowerMedian } from '../../core/math/median.ts'
import type { Shard } from '../../core/model/layout.ts'
import { copyLong, type LongVector, release } from '../../core/vectors/long-vector.ts'
import { type ParameterHost, scratchOf } from '../../core/vectors/parameters.ts'
import type { PeerId } from '../../network/transport.ts'
import { type FetchedState, type FetchStateComponents, fetchState } from './fetch-state.ts'
import { askWitnesses, type Witness } from './witnesses.ts'

export interface FetchCheckedComponents extends FetchStateComponents, Pick<ParameterHost, 'scratch'> {
  /** Returns the other peers that have the swarm's parameters, and the shards that each of them hosts. */
  others(): readonly { peer: PeerId; shards: readonly string[] }[]
  /** Returns the loss on this peer's own data; undefined where it cannot be measured. */
  measure(parameters: LongVector): Promise<number | undefined>
  /**
   * Whether sites have different data. Witnesses then decide instead of the loss, because on data that no other site
   * has, an untrained model can beat the swarm's.
   */
  hasDistinctData?: boolean
}

/** What one peer sent, and what the others say about it. */
interface Candidate {
  parameters: LongVector
  fetched: FetchedState
  /** The number of witnesses with parameters like these, less the number with others. */
  support: number
  /** The median of the local steps that the sender and the agreeing witnesses report. */
  step: number
  witnesses: readonly Witness[]
}

/** The most peers whose parameters are fetched. */
const MOST_FETCHED = 3

/**
 * Fetches the swarm's parameters, and asks other peers (witnesses) whether theirs are alike: near in a sample of values
 * whose places the sender could not foresee. What the sender says about its progress is believed as far as they agree.
 * Where most disagree, one of those sends its own parameters, and the loss on this peer's data decides, or the
 * witnesses if sites have distinct data.
 * @throws see `fetchState`
 */
export async function fetchCheckedState(
  components: FetchCheckedComponents,
  into: LongVector,
  signal: AbortSignal,
): Promise<FetchedState> {
  using copies = new DisposableStack()
  const candidates = [await check(components, into, signal)]
  while (candidates.at(-1)!.support < 0 && candidates.length < MOST_FETCHED) {
    const others = withOthers(components, candidates)
    if (others.length === 0) break
    const copy = copies.adopt(scratchOf(components, into.length), release)
    await copyLong(copy, into)
    // If no further peer sends its parameters, the choice is among those that have come.
    const other = await check({ ...components, candidates: () => others, mirrors: [] }, copy, signal).catch(
      () => undefined,
    )
    signal.throwIfAborted()
    if (!other) break
    candidates.push(other)
  }
  const { parameters, fetched, step } = await best(components, candidates)
  if (parameters !== into) await copyLong(into, parameters)
  return { ...fetched, step }
}

async function check(
  components: FetchCheckedComponents,
  parameters: LongVector,
  signal: AbortSignal,
): Promise<Candidate> {
  const hashes = new Map<Shard, string>()
  const arrived = Promise.withResolvers<LongVector>()
  const digestOf = (of: ReadonlyMap<Shard, string | undefined>): string =>
    components.layout.shards.map(shard => of.get(shard)).join(' ')
  const ask = (digest: string, sources: readonly PeerId[]): Promise<Witness[]> => {
    const peers = components.others().filter(({ peer }) => !sources.includes(peer))
    // This rejects only when the signal fires, which is checked below.
    return askWitnesses({ ...components, peers }, arrived.promise, digest, signal).catch(() => [])
  }
  // Witnesses are asked at once, because they train on during a long download.
  let asked: { digest: string; answers: Promise<Witness[]> } | undefined
  const onOffer: FetchStateComponents['onOffer'] = (offered, source) => {
    const digest = digestOf(offered)
    if (digest !== asked?.digest) asked = { digest, answers: ask(digest, [source]) }
  }
  const fetched = await fetchState({ ...components, hashes, onOffer }, parameters, signal)
  fetched.hashes = Array.from(hashes, ([{ offset, length }, sha256]) => ({ offset, length, sha256 }))
  arrived.resolve(parameters)
  const early = asked?.digest === digestOf(hashes) ? await asked.answers : []
  const witnesses = early.length > 0 ? early : await ask(digestOf(hashes), fetched.sources)
  signal.throwIfAborted()
  const friends = witnesses.filter(({ agrees }) => agrees)
  const step = lowerMedian([fetched.step, ...friends.map(friend => friend.step)])
  return { parameters, fetched, support: 2 * friends.length - witnesses.length, step, witnesses }
}

/**
 * Returns the peers that may have other parameters than the candidates. Those known to differ come first; the rest can
 * stand in where all of them are busy.
 */
function withOthers({ others }: FetchCheckedComponents, candidates: readonly Candidate[]): PeerId[] {
  const witnesses = candidates.flatMap(candidate => candidate.witnesses)
  const known = new Set(candidates.flatMap(({ fetched }) => fetched.sources))
  for (const { peer, agrees } of witnesses) if (agrees) known.add(peer)
  const opponents = witnesses.filter(({ agrees }) => !agrees)
  return [...new Set([...opponents, ...others()].map(({ peer }) => peer))].filter(peer => !known.has(peer))
}

async function best(
  { measure, hasDistinctData }: FetchCheckedComponents,
  candidates: readonly Candidate[],
): Promise<Candidate> {
  const [first, ...others] = candidates as [Candidate, ...Candidate[]]
  if (others.length === 0) return first
  if (hasDistinctData && candidates.every(({ witnesses }) => witnesses.length > 1)) {
    // Honest sites may be too far apart to agree, and are still nearest to each other.
    const remoteness = ({ witnesses }: Candidate): number => lowerMedian(witnesses.map(({ distance }) => distance))
    return candidates.reduce((a, b) => (remoteness(b) < remoteness(a) ? b : a))
  }
  let chosen = { candidate: first, loss: await measure(first.parameters) }
  for (const candidate of others) {
    const loss = await measure(candidate.parameters)
    const isBetter =
      loss !== undefined && chosen.loss !== undefined
        ? loss < chosen.loss
        : candidate.support > chosen.candidate.support
    if (isBetter) chosen = { candidate, loss }
  }
  return chosen.candidate
}

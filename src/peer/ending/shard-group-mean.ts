import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { type LongVector, MOST_IN_MEMORY, readRange, writeRange } from '../../core/vectors/long-vector.ts'
import { rootMeanSquare } from '../../core/vectors/vector.ts'
import { FinalMean, type FinalMeanOutcome } from '../../exchange/rounds/final-mean.ts'
import type { PeerId } from '../../network/transport.ts'
import type { ShardGroup } from '../member/shard-groups.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'

/** The mean of some shards over the peers that host them. */
export class ShardGroupMean {
  readonly #group: ShardGroup
  readonly #length: number
  readonly #mean: FinalMean

  constructor(
    components: SwarmMemberComponents,
    { membership, reputation }: SwarmMember,
    group: ShardGroup,
    run: string,
  ) {
    this.#group = group
    this.#length = group.shards.reduce((sum, { length }) => sum + length, 0)
    this.#mean = new FinalMean(
      {
        ...components,
        run,
        others: () => group.finished(),
        recheck: peers => membership.recheck(peers),
        reputation,
      },
      { group: group.name, length: this.#length },
    )
  }

  get isPiece(): boolean {
    return this.#group.isPiece ?? false
  }

  start(): Promise<void> {
    return this.#mean.start()
  }

  stop(): void {
    this.#mean.stop()
  }

  /**
   * Tells the members with whom this peer takes no mean. A third site may be level with two that are apart, and the
   * three would otherwise wait for three different groups.
   * @param apart the finished peers that hold another version of the model
   */
  exclude(refused: { has(peer: PeerId): boolean }, apart: readonly PeerId[], signal: AbortSignal): Promise<void> {
    const members = this.#group.finished()
    return this.#mean.exclude(
      [...members.filter(peer => refused.has(peer)), ...(members.length > 0 ? apart : [])],
      signal,
    )
  }

  /**
   * Puts the mean in place of this peer's own values in `parameters`. Call it after `start`. `furthest` is the largest
   * acceptable distance, as a share of their size.
   */
  async take(
    parameters: LongVector,
    { furthest, weight }: { furthest: number; weight: number | undefined },
    signal: AbortSignal,
  ): Promise<FinalMeanOutcome> {
    if (this.#group.finished().length === 0) return { outcome: 'no-partner', peers: 1, members: [], distance: 0 }
    if (this.#length > MOST_IN_MEMORY) collectGarbage() // the last piece's vectors
    const values = new Float32Array(this.#length)
    for (const [offset, piece] of this.#byShard(values)) await readRange(parameters, offset, piece)
    const size = rootMeanSquare(values)
    let taken = await this.#mean.take(values, signal, weight)
    if (taken.outcome === 'timed-out') taken = await this.#mean.take(values, signal, weight)
    await this.#mean.drain(signal)
    if (taken.outcome !== 'ok') return { ...taken, members: [] }
    for (const [offset, piece] of this.#byShard(values)) await writeRange(parameters, offset, piece)
    return size > 0 && taken.distance > furthest * size ? { ...taken, outcome: 'too-far' } : taken
  }

  *#byShard(values: Float32Array): Generator<[offset: number, values: Float32Array]> {
    let at = 0
    for (const { offset, length } of this.#group.shards.toSorted((a, b) => a.offset - b.offset)) {
      yield [offset, values.subarray(at, at + length)]
      at += length
    }
  }
}

/**
 * Takes all means in turn. A model that is only partly averaged is no site's model, so one failure ends it.
 * @returns that failure, or the means that had partners
 */
export async function takeAll(
  means: readonly Pick<ShardGroupMean, 'take' | 'isPiece'>[],
  ...taking: Parameters<ShardGroupMean['take']>
): Promise<{ taken: FinalMeanOutcome[]; failure?: string }> {
  const taken: FinalMeanOutcome[] = []
  for (const mean of means) {
    const each = await mean.take(...taking)
    if (each.members.length > 0) taken.push(each)
    else if (each.outcome !== 'no-partner') return { taken: [], failure: each.outcome }
    else if (mean.isPiece) return { taken: [], failure: taken.length > 0 ? each.outcome : undefined }
  }
  if (!means[0]?.isPiece) return { taken }
  // A site that left halfway does not hold the mean.
  const members = taken[0]!.members.filter(peer => taken.every(each => each.members.includes(peer)))
  return { taken: taken.map(each => ({ ...each, members, peers: members.length })) }
}

import type { Channel, PeerId } from '../../network/transport.ts'
import { sampleOf } from '../aggregation/value-sample.ts'
import type { AveragerComponents } from '../averager.ts'
import { codecs } from '../compression/codecs.ts'
import type { MeteredChannel } from '../metered-channel.ts'
import { DecodedPair } from './decoded-pair.ts'
import { Int8Pair } from './int8-pair.ts'
import type { Difference, Encoded, PairValues } from './pair-values.ts'
import type { Precision, View } from './view.ts'

/** Half a level of int8, as a share of the size of normally distributed values. Most of a smaller difference is rounded away. */
const UNRESOLVED = 0.012

/** Shares of their size by which values must have moved in all, for that to span four levels of a codec. */
const RESOLVES = { int8: 0.1, float16: 0.006 }

interface ShardHistory {
  /** Samples of this peer's values before its first step, and at its latest exchange. */
  first: Float32Array
  latest: Float32Array
  wanted?: Precision | undefined
}

/**
 * int8, with more precision where that would lose what training has done. Rounding hides differences below 2% of the weights. That is
 * harmless once training has moved them much further, but at a fine-tuning rate it is the whole update.
 */
export class AdaptivePair implements PairValues {
  readonly own: Float32Array<SharedArrayBuffer>
  readonly #components: Pick<AveragerComponents, 'parameters' | 'clock'>
  readonly #coarse: Int8Pair
  readonly #shards = new Map<string, ShardHistory>()
  #fine: DecodedPair | undefined
  #current: PairValues
  #history: ShardHistory | undefined

  /** @param longest values of the longest view */
  constructor(components: Pick<AveragerComponents, 'parameters' | 'clock'>, longest: number) {
    this.#components = components
    this.#coarse = new Int8Pair(components, longest)
    this.#current = this.#coarse
    this.own = this.#coarse.own
  }

  begin({ shard, draw }: View, values: Float32Array): void {
    const first = sampleOf(values)
    if (draw === undefined) this.#shards.set(shard, { first, latest: first })
  }

  wanted({ shard }: View): Precision | undefined {
    return this.#shards.get(shard)?.wanted
  }

  use({ shard, precision }: View): void {
    this.#history = this.#shards.get(shard)
    // After a failure, as on a link too slow for more, the next exchange is int8 again.
    if (this.#history) this.#history.wanted = undefined
    this.#current = this.#coarse
    if (!precision) return
    this.#fine ??= new DecodedPair(this.#components, this.own.length, codecs[precision], this.own)
    this.#fine.codec = codecs[precision]
    this.#current = this.#fine
  }

  encode(view: View, channel: MeteredChannel): Promise<Encoded> {
    const history = this.#history
    return this.#current.encode(history ? sampled(view, history) : view, channel)
  }

  receive(channel: Channel, length: number, signal: AbortSignal): Promise<void> {
    return this.#current.receive(channel, length, signal)
  }

  async difference(partner: PeerId, length: number): Promise<Difference> {
    const difference = await this.#current.difference(partner, length)
    if (this.#history && difference.distance < UNRESOLVED * difference.own.size)
      this.#history.wanted = precisionFor(this.#history)
    return difference
  }
}

/** By absolute values, so that a new head that learns fast does not speak for the whole model. */
function precisionFor({ first, latest }: ShardHistory): Precision | undefined {
  const moved = latest.reduce((sum, value, i) => sum + Math.abs(value - first[i]!), 0)
  const size = latest.reduce((sum, value) => sum + Math.abs(value), 0)
  if (moved === 0 || moved >= RESOLVES.int8 * size) return undefined
  return moved >= RESOLVES.float16 * size ? 'float16' : 'float32'
}

/** Takes the sample before a codec has rounded the values. */
function sampled(view: View, history: ShardHistory): View {
  return {
    ...view,
    async snapshot(into) {
      const stamp = await view.snapshot(into)
      history.latest = sampleOf(into)
      return stamp
    },
    peek: read =>
      view.peek?.(values => {
        history.latest = sampleOf(values)
        read(values)
      }),
  }
}

import type { Channel, PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { codecs } from '../compression/codecs.ts'
import type { MeteredChannel } from '../metered-channel.ts'
import { DecodedPair } from './decoded-pair.ts'
import { Int8Pair } from './int8-pair.ts'
import type { Difference, Encoded, PairValues } from './pair-values.ts'
import { PrecisionChoice } from './precision-choice.ts'
import type { Precision, View } from './view.ts'

/** Exchanges a pair's values as int8, or with more precision where `PrecisionChoice` asks for it. */
export class AdaptivePair implements PairValues {
  readonly own: Float32Array<SharedArrayBuffer>
  readonly #components: Pick<AveragerComponents, 'parameters' | 'clock'>
  readonly #coarse: Int8Pair
  readonly #shards = new Map<string, PrecisionChoice>()
  #fine: DecodedPair | undefined
  #current: PairValues
  #history: PrecisionChoice | undefined

  /** @param longest the number of values in the longest view */
  constructor(components: Pick<AveragerComponents, 'parameters' | 'clock'>, longest: number) {
    this.#components = components
    this.#coarse = new Int8Pair(components, longest)
    this.#current = this.#coarse
    this.own = this.#coarse.own
  }

  begin({ shard, draw }: View, values: Float32Array): void {
    if (draw === undefined) this.#shards.set(shard, new PrecisionChoice(values))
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
    this.#history?.onDifference(difference.distance, difference.own.size)
    return difference
  }
}

/** Wraps a view so that `history` gets a sample of its values before a codec has rounded them. */
function sampled(view: View, history: PrecisionChoice): View {
  return {
    ...view,
    async snapshot(into) {
      const stamp = await view.snapshot(into)
      history.onRead(into)
      return stamp
    },
    peek: read =>
      view.peek?.(values => {
        history.onRead(values)
        read(values)
      }),
  }
}

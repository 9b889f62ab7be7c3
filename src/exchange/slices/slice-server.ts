import { settledDeadline, withDeadline } from '../../core/deadline.ts'
import { randomId } from '../../core/random-id.ts'
import type { SliceCall, SliceHost } from '../../core/slice-host.ts'
import { splitShardName } from '../../core/split-layout.ts'
import type { Channel } from '../../network/transport.ts'
import { UsualSize } from '../aggregation/usual-size.ts'
import type { CallBuffers } from '../calls/buffers.ts'
import { FairPlaces } from '../calls/fair-places.ts'
import { RECEIVING } from '../calls/protocol.ts'
import { CallServer, type CallServerComponents, refuse } from '../calls/server.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import { SLICE_PROTOCOL, sliceMessages, VALUES } from './protocol.ts'

export interface SliceServerComponents extends CallServerComponents {
  slice: SliceHost
  run: string
}

/** Milliseconds that a caller may take between two passes: it computes its own slice, and waits for the others. */
const LONGEST_PAUSE = 60_000

/**
 * The host's side of tensor parallelism. It computes this peer's slice of each layer for the peers that have the text.
 */
export class SliceServer {
  readonly #c: SliceServerComponents
  readonly #server: CallServer
  readonly #places: FairPlaces
  readonly #sizes = new UsualSize()

  constructor(components: SliceServerComponents) {
    this.#c = components
    this.#places = new FairPlaces(components.clock, components.slice.places)
    this.#server = new CallServer(components, {
      protocol: SLICE_PROTOCOL.id,
      shard: splitShardName('slice', components.slice.index),
      parts: components.slice.count,
      activations: components.slice.activations,
      answer: (channel, buffers, signal) => this.#answer(channel, buffers, signal),
    })
  }

  async start(): Promise<void> {
    await this.#server.start()
  }

  async #answer(channel: Channel, buffers: CallBuffers, signal: AbortSignal): Promise<boolean> {
    const { clock, run, slice } = this.#c
    const call = await withDeadline(clock, RECEIVING.ms, `a call of ${channel.peer}`, signal, inner =>
      sliceMessages.receive(channel, ['begin'], inner),
    )
    if (call.run !== run || call.slice !== slice.index) return await refuse(channel, 'mismatch', clock, signal)
    const { trains } = call
    return await this.#places.run(channel.peer, signal, inner => this.#compute(channel, trains, buffers, inner))
  }

  /** Computes all passes of a micro-batch. */
  async #compute(channel: Channel, trains: boolean, buffers: CallBuffers, signal: AbortSignal): Promise<true> {
    const { clock, slice } = this.#c
    const id = randomId()
    const layers = Array.from({ length: slice.layers }, (_, layer) => layer)
    try {
      await slice.pass({ id, pass: 'begin', trains }, buffers.activations, buffers.gradient, signal)
      await sliceMessages.send(channel, { type: 'ready' }, signal)
      for (const layer of layers) await this.#pass(channel, { id, pass: 'forward', layer, trains }, buffers, signal)
      if (!trains) return true
      const { loss } = await withDeadline(clock, LONGEST_PAUSE, `a loss of ${channel.peer}`, signal, inner =>
        sliceMessages.receive(channel, ['backward'], inner),
      )
      for (const layer of layers.toReversed()) {
        await this.#pass(channel, { id, pass: 'backward', layer, loss }, buffers, signal)
      }
      return true
    } catch (error) {
      const { activations, gradient } = buffers
      const always = new AbortController().signal
      // The first error is the one to report.
      await slice.pass({ id, pass: 'end' }, activations, gradient, always).catch(() => {})
      throw error
    }
  }

  async #pass(
    channel: Channel,
    call: Extract<SliceCall, { layer: number }>,
    { activations, gradient }: CallBuffers,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, slice } = this.#c
    await settledDeadline(clock, LONGEST_PAUSE, `values of ${channel.peer}`, signal, inner =>
      receiveValues(channel, VALUES, activations, inner),
    )
    this.#sizes.limit(activations, `${call.pass} ${call.layer}`)
    await slice.pass(call, activations, gradient, signal)
    await sendValues(channel, VALUES, gradient, clock, signal)
  }
}

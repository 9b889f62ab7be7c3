import { randomId } from '../../core/math/random.ts'
import type { SliceCall, SliceHost } from '../../core/model/shard-host.ts'
import { splitShardName } from '../../core/model/shard-layout.ts'
import { settledDeadline, withDeadline } from '../../core/time/deadline.ts'
import { burstMs, LEAST_PROGRESS } from '../../core/time/progress-clock.ts'
import { UsualSize } from '../aggregation/usual-size.ts'
import { FairPlaces } from '../calls/fair-places.ts'
import { RECEIVING_MS } from '../calls/protocol.ts'
import { CallServer, type CallServerComponents, type IncomingCall, refuse } from '../calls/server.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import { SLICE_PROTOCOL, sliceMessages, VALUES } from './protocol.ts'

export interface SliceServerComponents extends CallServerComponents {
  slice: SliceHost
  run: string
}

/** Milliseconds that a caller may compute between two passes. */
const LONGEST_PAUSE = 60_000

/**
 * The host's side of tensor parallelism. It computes this peer's slice of each layer for the peers that have the text.
 */
export class SliceServer {
  readonly #c: SliceServerComponents
  readonly #server: CallServer
  readonly #places: FairPlaces
  readonly #sizes = new UsualSize()
  /** The longest wait between two passes. The caller also waits for the other slices, whose links may be slower. */
  readonly #pauseMs: number

  constructor(components: SliceServerComponents) {
    this.#c = components
    const { count, activations } = components.slice
    const bytes = VALUES.encodedLength(activations)
    this.#pauseMs = LONGEST_PAUSE + burstMs(bytes) + (count > 2 ? (2 * bytes) / LEAST_PROGRESS : 0)
    this.#places = new FairPlaces(components.clock, components.slice.places)
    this.#server = new CallServer(components, {
      protocol: SLICE_PROTOCOL.id,
      shard: splitShardName('slice', components.slice.index),
      parts: count,
      activations,
      answer: (incoming, signal) => this.#answer(incoming, signal),
    })
  }

  /** Whether a call is under way. */
  get isBusy(): boolean {
    return this.#server.isBusy
  }

  async start(): Promise<void> {
    await this.#server.start()
  }

  async #answer(incoming: IncomingCall, signal: AbortSignal): Promise<boolean> {
    const { clock, run, slice } = this.#c
    const { channel, progress } = incoming
    const call = await withDeadline(progress.clock, RECEIVING_MS, `a call of ${channel.peer}`, signal, inner =>
      sliceMessages.receive(channel, ['begin'], inner),
    )
    if (call.run !== run || call.slice !== slice.index) return await refuse(channel, 'mismatch', clock, signal)
    const { trains } = call
    return await this.#places.run(channel.peer, signal, inner => this.#compute(incoming, trains, inner))
  }

  /** Computes all passes of a micro-batch. */
  async #compute(incoming: IncomingCall, trains: boolean, signal: AbortSignal): Promise<true> {
    const { slice } = this.#c
    const { channel, buffers, progress } = incoming
    const id = randomId()
    const layers = Array.from({ length: slice.layers }, (_, layer) => layer)
    try {
      await slice.pass({ id, pass: 'begin', trains }, buffers.activations, buffers.gradient, signal)
      await sliceMessages.send(channel, { type: 'ready' }, signal)
      for (const layer of layers) await this.#pass(incoming, { id, pass: 'forward', layer, trains }, signal)
      if (!trains) return true
      const { loss } = await withDeadline(progress.clock, this.#pauseMs, `a loss of ${channel.peer}`, signal, inner =>
        sliceMessages.receive(channel, ['backward'], inner),
      )
      for (const layer of layers.toReversed()) {
        await this.#pass(incoming, { id, pass: 'backward', layer, loss }, signal)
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
    { channel, buffers: { activations, gradient }, progress }: IncomingCall,
    call: Extract<SliceCall, { layer: number }>,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, slice } = this.#c
    await settledDeadline(progress.clock, this.#pauseMs, `values of ${channel.peer}`, signal, inner =>
      receiveValues(channel, VALUES, activations, inner),
    )
    this.#sizes.limit(activations, `${call.pass} ${call.layer}`)
    await slice.pass(call, activations, gradient, signal)
    await sendValues(channel, VALUES, gradient, clock, signal)
  }
}

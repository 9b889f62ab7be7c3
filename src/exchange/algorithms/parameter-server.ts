import * as z from 'zod'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Shard } from '../../core/model/layout.ts'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { addScaled, rootMeanSquare } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { requirePlausible } from '../aggregation/plausible.ts'
import { UsualSize } from '../aggregation/usual-size.ts'
import type { AveragerComponents, Barriers } from '../averager.ts'
import {
  asynchronousAverager,
  type ExchangeContext,
  type ExchangeProtocol,
  type ExchangeResult,
  exchangeTimeout,
} from '../averaging/asynchronous.ts'
import { type Centre, centre } from '../averaging/centre.ts'
import { every } from '../averaging/due-shards.ts'
import { staleSynchronous } from '../averaging/stale-synchronous.ts'
import { boundsLength } from '../compression/codec.ts'
import { type CodecId, codec, type NamedCodec } from '../compression/codecs.ts'
import { compressor, deltaFormat, type FormatOfMessage, fraction } from '../compression/compressor.ts'
import { encodeOnce, type WireFormat, wireFormat } from '../compression/wire-format.ts'
import { failureOf } from '../failure.ts'
import { correctReceived } from '../pairing/correct-received.ts'
import { transferMessage } from '../transfer/protocol.ts'
import { type Arrival, Receiver, type Taking } from '../transfer/receiver.ts'
import { Sender } from '../transfer/sender.ts'
import { algorithm } from './algorithm.ts'

const options = settings(
  {
    description: 'A centre at one peer adds up the changes of all peers. Asynchronous without `bound`.',
    source: 'Li et al. 2014',
  },
  {
    every: every(1, 'Time between two pushes of the same shard.'),
    serverLearningRate: z.number().gt(0).max(1).default(1).register(keyDocumentation, {
      description: 'Share of a push that the centre adds.',
    }),
    bound: z.int().min(0).max(1_000_000_000).optional().register(keyDocumentation, {
      description: 'Maximum lead over the slowest peer; allow for several heartbeats.',
      unit: 'local steps',
      source: 'Ho et al. 2013',
    }),
    codec: codec('float32'),
    compressor: compressor(),
    fraction: fraction(),
    timeout: exchangeTimeout(),
  },
)

const CENTRE_PROTOCOL = declareProtocol({
  id: '/murmuration/centre/1.0.0',
  schemas: { message: transferMessage },
  deadlineMs: 'adaptive',
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'refused',
  isEssential: true,
})

/**
 * A parameter server (Li et al. 2014) at one of the peers. Now and then a peer pushes what its own steps changed since the
 * last time and pulls the sum of what all have pushed, which is applied between two of its steps: asynchronous SGD, or,
 * with a bound, stale-synchronous (Ho et al. 2013). What codec and compressor leave out of a push is in the next one: error
 * feedback (Karimireddy et al. 2019, arXiv:1901.09847).
 */
export const parameterServer = algorithm(options, init => {
  const formatOf = deltaFormat(init)
  return components =>
    asynchronousAverager(components, init, context => new ParameterServer(components, context, { ...init, formatOf }))
})

interface Settings extends Pick<z.output<typeof options>, 'serverLearningRate' | 'bound'> {
  codec: CodecId | NamedCodec
  /** The format of pushes; undefined if they travel whole. */
  formatOf: FormatOfMessage | undefined
}

/**
 * This peer's side of the parameter server. It pushes and pulls, and also serves the others while it holds the centre.
 */
class ParameterServer implements ExchangeProtocol {
  readonly answers: NonNullable<ExchangeProtocol['answers']>
  readonly barriers?: Barriers
  readonly #components: AveragerComponents
  readonly #settings: Settings
  readonly #centre: Centre
  readonly #sender: Sender
  readonly #receiver: Receiver
  /** Each shard's parameters minus what this peer has still to push. */
  readonly #pushed: ReadonlyMap<string, Float32Array<SharedArrayBuffer>>
  /** What is pushed. */
  readonly #change: Float32Array<SharedArrayBuffer>
  readonly #own: Float32Array<SharedArrayBuffer>
  readonly #pulled: { values: Float32Array<SharedArrayBuffer>; bounds: Float32Array }
  readonly #usualSize = new UsualSize()
  /** The step of each peer that pushed here, which is fresher than its heartbeat's. */
  readonly #pushedSteps = new Map<PeerId, number>()

  constructor(components: AveragerComponents, context: ExchangeContext, settings: Settings) {
    const { parameters, shards, progress } = components
    const { timeout, longest, step, stepMs, onBytes, counters } = context
    this.#components = components
    this.#settings = settings
    // The steps not pushed yet are in the centre that begins with this peer's parameters; what pushes left out is lost.
    this.#centre = centre(components, step, (shard, values) => this.#pushed.get(shard)?.set(values))
    this.#pushed = new Map(shards.map(({ name, length }) => [name, parameters.allocate(length)]))
    this.#change = parameters.allocate(longest)
    this.#own = parameters.allocate(longest)
    this.#pulled = { values: parameters.allocate(longest), bounds: parameters.allocate(boundsLength(longest)) }
    const { formatOf } = settings
    const codec = wireFormat(settings.codec)
    this.#sender = new Sender(components, { protocol: CENTRE_PROTOCOL.id, codec, formatOf, timeout, step, onBytes })
    this.#receiver = new Receiver(components, {
      codec,
      timeout,
      longest,
      formatOf,
      refuses: shard => (this.#centre.isKeptHere(shard) ? undefined : 'mismatch'),
      take: arrival => this.#take(arrival),
      onServed: () => {
        counters.served += 1
      },
      stepMs,
      onBytes,
    })
    this.answers = { [CENTRE_PROTOCOL.id]: (channel, signal) => this.#receiver.answer(channel, signal) }
    if (settings.bound !== undefined) {
      this.barriers = staleSynchronous(components, {
        bound: settings.bound,
        others: () => this.#training(),
        progress: peer => Math.max(progress(peer), this.#pushedSteps.get(peer) ?? 0),
      })
    }
  }

  async begin(): Promise<void> {
    const { parameters, shards } = this.#components
    for (const { name, offset } of shards) await parameters.snapshot(offset, this.#pushed.get(name)!)
  }

  refuse(): void {
    this.#receiver.refuseOffers()
  }

  async exchange(shard: Shard, signal: AbortSignal): Promise<ExchangeResult> {
    const keeper = this.#centre.keeper(shard.name)
    if (keeper === undefined) return { outcome: 'no-partner' }
    try {
      if (this.#centre.isKeptHere(shard.name)) return await this.#exchangeHere(shard)
      return await this.#exchangeWith(keeper, shard, signal)
    } catch (error) {
      return { outcome: failureOf(error) }
    }
  }

  async #exchangeWith(partner: PeerId, shard: Shard, signal: AbortSignal): Promise<ExchangeResult> {
    const change = this.#change.subarray(0, shard.length)
    let step = 0
    const fill = async (format: WireFormat) => {
      step = await this.#measure(shard)
      return { weight: 1, encoded: encodeOnce(format, change, change) }
    }
    const values = this.#pulled.values.subarray(0, shard.length)
    const inReturn = { values, bounds: this.#pulled.bounds }
    const transfer = { partner, shard: shard.name, values: change, fill, inReturn }
    const { status, outcome } = await this.#sender.send(transfer, signal)
    // In doubt it is pushed again: a server that cannot be asked for so long is most likely gone, and its centre too.
    if (status === 'taken') addScaled(this.#pushed.get(shard.name)!, change, 1)
    if (outcome !== 'ok') return { outcome }
    return { outcome, staleness: (await this.#adopt(partner, shard, values, inReturn.bounds)) - step }
  }

  async #exchangeHere(shard: Shard): Promise<ExchangeResult> {
    const change = this.#change.subarray(0, shard.length)
    const values = await this.#centre.values(shard)
    const step = await this.#measure(shard)
    addScaled(values, change, this.#settings.serverLearningRate)
    addScaled(this.#pushed.get(shard.name)!, change, 1)
    const pulled = this.#pulled.values.subarray(0, shard.length)
    pulled.set(values)
    this.#pulled.bounds.fill(0)
    const end = await this.#adopt(this.#components.transport.id, shard, pulled, this.#pulled.bounds)
    return { outcome: 'ok', staleness: end - step }
  }

  /** Leaves the parameters in `#own` and what they changed by in `#change`. Returns the step of that moment. */
  async #measure(shard: Shard): Promise<number> {
    const own = this.#own.subarray(0, shard.length)
    const change = this.#change.subarray(0, shard.length)
    const { step } = await this.#components.parameters.snapshot(shard.offset, own)
    change.set(own)
    addScaled(change, this.#pushed.get(shard.name)!, -1)
    return step
  }

  /** Moves the parameters from where they were measured to the centre. Returns the step at which they are there. */
  async #adopt(
    peer: PeerId,
    shard: Shard,
    values: Float32Array<SharedArrayBuffer>,
    bounds: Float32Array,
  ): Promise<number> {
    const { parameters, clock } = this.#components
    await correctReceived(peer, values, this.#own.subarray(0, shard.length), bounds, clock)
    // `values` is half of the way back to our own by now.
    const { step } = await parameters.apply(shard.offset, values, -2)
    addScaled(this.#pushed.get(shard.name)!, values, -2)
    return step
  }

  async #take({ peer, shard, values, step }: Arrival): Promise<Taking> {
    const centreValues = await this.#centre.values(shard)
    const distance = rootMeanSquare(values)
    requirePlausible(`peer ${peer}`, distance, rootMeanSquare(centreValues))
    this.#usualSize.limit(values, shard.name)
    return {
      abandon: () => {},
      commit: async () => {
        this.#noteStep(peer, step)
        addScaled(centreValues, values, this.#settings.serverLearningRate)
        values.set(centreValues)
        return { weight: this.#settings.serverLearningRate, distance, staleness: 0, inReturn: values }
      },
    }
  }

  /** Remembers the steps of peers that train, and of no others. */
  #noteStep(peer: PeerId, step: number): void {
    const training = this.#training()
    for (const known of this.#pushedSteps.keys()) if (!training.includes(known)) this.#pushedSteps.delete(known)
    if (training.includes(peer)) this.#pushedSteps.set(peer, step)
  }

  /** The other peers that train any of this peer's shards. */
  #training(): PeerId[] {
    const { shards, training } = this.#components
    return [...new Set(shards.flatMap(({ name }) => training(name)))]
  }
}

import { messageOf } from '../../core/errors.ts'
import { remember } from '../../core/math/remember.ts'
import type { PeerId } from '../../network/transport.ts'
import { addDifference } from '../aggregation/aggregation-rule.ts'
import { type CodecId, codecs, type NamedCodec } from '../compression/codecs.ts'
import { decodeAsReceived, type WireFormat, wireFormat } from '../compression/wire-format.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { createTopology } from '../topology/topologies.ts'
import { type Neighbour, Topology, type TopologyContext } from '../topology/topology.ts'

type NamedTopology = Parameters<typeof createTopology>[0]
type Codec = CodecId | NamedCodec

/** How a user's rule talks to its neighbours in one averaging round: see docs/reference/own-rule.md. */
export interface NeighbourCalls {
  /** The sites whose values this one mixes in, with their weights. Its own weight is what is left of 1. */
  neighbours(topology: NamedTopology): Neighbour[]
  /**
   * Sends a vector to the sites that mix it in, and resolves with the neighbours' vectors, which last until the hook ends.
   * @param values one vector for all, or a function that gives each receiver a vector as long as the model
   * @param codec the wire format. @default 'float32'
   */
  exchange(
    topology: NamedTopology,
    values: Float32Array | ((peer: PeerId) => Float32Array),
    codec?: Codec,
  ): Promise<(Neighbour & { values: Float32Array })[]>
  /** Replaces a vector by its weighted mean with the neighbours' vectors. @param codec the wire format. @default 'float32' */
  gossip(topology: NamedTopology, values: Float32Array, codec?: Codec): Promise<void>
}

/** A rule may describe another graph in each averaging round, so only the latest ones are cached. */
const MOST_TOPOLOGIES = 16

/**
 * Gives each averaging round of a user's rule its calls to neighbours, and owns their buffers. A rule's mistakes are thrown
 * at once and as a `TypeError`, so that they name its line and do not pass for a partner's fault.
 */
export class RuleNeighbours {
  readonly #context: TopologyContext
  readonly #length: number
  readonly #allocate: () => Float32Array
  readonly #topologies = new Map<string, Topology>()
  readonly #buffers: Float32Array[] = []

  /**
   * @param length the number of values in the model
   * @param allocate gives a vector of that length, in the memory where SIMD loops reach it
   */
  constructor(context: TopologyContext, length: number, allocate: () => Float32Array) {
    this.#allocate = allocate
    this.#context = context
    this.#length = length
  }

  callsOf(group: PeerGroup): NeighbourCalls {
    const { members, self, round } = group
    let exchanges = 0
    let buffers = 0
    const take = (length: number): Float32Array => {
      this.#buffers[buffers] ??= this.#allocate()
      return this.#buffers[buffers++]!.subarray(0, length)
    }
    const exchange: NeighbourCalls['exchange'] = (named, values, codec = 'float32') => {
      const topology = this.#topologyOf(named)
      const format = formatOf(codec)
      const length = typeof values === 'function' ? this.#length : this.#checked(values, 0).length
      const sent = topology.targets(members, self, round).map(({ peer }) => ({
        peer,
        values: typeof values === 'function' ? this.#checked(values(peer), length) : values,
      }))
      const received = topology.sources(members, self, round).map(source => ({ ...source, values: take(length) }))
      // All sites make the same calls in the same order, so a call's number tells its messages apart.
      const part = `neighbours-${exchanges++}`
      const messages = [
        ...sent.map(({ peer, values }) => group.send(peer, part, values, format)),
        ...received.map(({ peer, values }) => group.receive(peer, part, values, format)),
      ]
      return group.all(messages).then(() => received)
    }
    return {
      neighbours: named => this.#topologyOf(named).sources(members, self, round),
      exchange,
      gossip: (named, values, codec = 'float32') => {
        // Differences between decoded values preserve the sum over all sites, whatever the codec loses.
        const own = take(this.#checked(values, 0).length)
        decodeAsReceived(formatOf(codec), values, own)
        return exchange(named, own, codec).then(received => {
          for (const theirs of received) addDifference(values, theirs.values, own, theirs.weight)
        })
      },
    }
  }

  #checked(values: Float32Array, least: number): Float32Array {
    if (values instanceof Float32Array && values.length >= least && values.length <= this.#length) return values
    throw new TypeError(`Expected to send a Float32Array of ${least > 0 ? '' : 'at most '}${this.#length} values`)
  }

  #topologyOf(named: NamedTopology): Topology {
    if (named instanceof Topology) return named
    const key = JSON.stringify(named)
    if (key === undefined) throw new TypeError('Expected a topology, such as "ring"')
    try {
      remember(
        this.#topologies,
        key,
        this.#topologies.get(key) ?? createTopology(named, this.#context),
        MOST_TOPOLOGIES,
      )
    } catch (error) {
      throw new TypeError(`${key} is no topology. ${messageOf(error)}`)
    }
    return this.#topologies.get(key)!
  }
}

function formatOf(codec: Codec): WireFormat {
  if (typeof codec === 'string' ? Object.hasOwn(codecs, codec) : codec?.encoding) return wireFormat(codec)
  throw new TypeError(`Expected a codec, one of ${Object.keys(codecs).join(', ')}, got ${JSON.stringify(codec)}`)
}

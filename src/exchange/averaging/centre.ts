import type { Shard } from '../../core/model/layout.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import type { View } from '../pairing/view.ts'

/**
 * A vector that all peers meet at, held by one of them beside its own parameters: the one with the lowest id among
 * those that train. When it has gone, the next one takes over, and the centre is then what that one's parameters are.
 * Peers whose views of the swarm differ may ask the wrong one; they are refused until their views agree.
 */
export interface Centre {
  /** The peer that holds the centre; undefined while no other peer trains. */
  keeper(shard: string): PeerId | undefined
  /** Whether this peer holds the centre. */
  isKeptHere(shard: string): boolean
  /** The number of peers that meet at the centre, this one included. */
  members(shard: string): number
  /** Returns the centre's values of a shard, to be changed in place. This peer holds them from now on. */
  values(shard: Shard): Promise<Float32Array<SharedArrayBuffer>>
  /** What a pair averages where one side is the centre. */
  view(shard: Shard): View
}

type CentreComponents = Pick<AveragerComponents, 'transport' | 'parameters' | 'training' | 'reputation'>

/**
 * Creates this peer's view of the centre, for EASGD and the parameter server.
 * @param step returns the number of local steps finished
 * @param onBegin receives a shard's first values when this peer begins to hold it
 */
export function centre(
  components: CentreComponents,
  step: () => number,
  onBegin: (shard: string, values: Float32Array) => void = () => {},
): Centre {
  const { transport, parameters, reputation } = components
  /**
   * The other peers that train a shard, without those that fail again and again. One of them could otherwise hold the
   * centre, and nobody would ever meet.
   */
  const training = (shard: string) => components.training(shard).filter(peer => !reputation.keepsFailing(peer))
  const buffers = new Map<string, Float32Array<SharedArrayBuffer>>()
  const held = new Map<string, Promise<Float32Array<SharedArrayBuffer>>>()
  const isKeptHere = (shard: string) => {
    const here = training(shard).every(peer => transport.id < peer)
    if (!here) held.delete(shard) // its present holder has started from new values
    return here
  }
  const begin = async ({ name, offset, length }: Shard) => {
    const buffer = buffers.get(name) ?? parameters.allocate(length)
    buffers.set(name, buffer)
    await parameters.snapshot(offset, buffer)
    onBegin(name, buffer)
    return buffer
  }
  const values = (shard: Shard) => {
    const known = held.get(shard.name) ?? begin(shard)
    held.set(shard.name, known)
    known.catch(() => held.delete(shard.name))
    return known
  }
  return {
    keeper(shard) {
      const others = training(shard)
      return others.length === 0 ? undefined : [transport.id, ...others].sort()[0]
    },
    isKeptHere,
    members: shard => training(shard).length + 1,
    values,
    view: shard => ({
      shard: shard.name,
      length: shard.length,
      async snapshot(into) {
        into.set(await values(shard))
        return { step: step() }
      },
      async apply(delta, scale) {
        addScaled(await values(shard), delta, scale)
        return { step: step() }
      },
    }),
  }
}

import { warn } from '../../core/events/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'

type Components = Pick<AveragerComponents, 'shards' | 'training' | 'shardsOf' | 'telemetry'>

/**
 * The other peers that train the same shards as this one. A synchronous algorithm averages all of a peer's shards at one barrier,
 * so a peer that trains only some of them, or others too, would need two groups at once: it is left out, and reported.
 */
export function sameShards({ shards, training, shardsOf, telemetry }: Components): () => readonly PeerId[] {
  const own = shards.map(({ name }) => name)
  let lists: (readonly PeerId[])[] = []
  let same: readonly PeerId[] = []
  let different: readonly PeerId[] = []
  const isSame = (peer: PeerId) => {
    const theirs = shardsOf(peer)
    return theirs.length === own.length && own.every(name => theirs.includes(name))
  }
  return () => {
    const now = own.map(name => training(name))
    // A membership view returns the same lists until they change.
    if (now.length === lists.length && now.every((list, i) => list === lists[i])) return same
    lists = now
    const any = [...new Set(now.flat())]
    same = any.filter(isSame)
    const before = different
    different = any.filter(peer => !same.includes(peer))
    for (const peer of different) {
      if (before.includes(peer)) continue
      const message = `Synchronous averaging needs peers that train the same shards: expected ${own.join(', ')}, but peer ${peer} trains ${shardsOf(peer).join(', ')}`
      warn(telemetry, 'other-shards', message)
    }
    return same
  }
}

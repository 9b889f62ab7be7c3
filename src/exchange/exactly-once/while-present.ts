import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { whileThere } from '../while-there.ts'

export interface Present {
  peer: PeerId
  shard: string
  /** Bytes that this exchange has sent and received. */
  moved(): number
}

export type PresenceComponents = Pick<AveragerComponents, 'clock' | 'partners' | 'recheck'>

/**
 * Runs a task of an exchange, and ends it when the partner is gone: see `whileThere`. The partner may be frozen, and
 * everybody who waits for this peer's turn would wait for it too. Where no bytes move, it is asked whether it is there;
 * one whose step is slow answers.
 */
export async function whilePresent<T>(
  { clock, partners, recheck }: PresenceComponents,
  { peer, shard, moved }: Present,
  parent: AbortSignal,
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const isPartner = () => partners(shard).includes(peer)
  const isKnown = isPartner() // else it has not told this peer about itself yet
  const partner = { isThere: () => !isKnown || isPartner(), moved, recheck: () => isKnown && recheck([peer]) }
  return await whileThere(clock, partner, parent, task)
}

import { sha256Of } from '../../core/bytes/sha256.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AggregationRule } from '../aggregation/aggregation-rule.ts'
import type { WireFormat } from '../compression/wire-format.ts'
import type { Mailbox } from './mailbox.ts'
import type { SentMessage } from './outgoing-streams.ts'

/**
 * The members of an averaging round as one of them sees it, with the messages between them and the rule that combines
 * their values.
 */
export interface PeerGroup {
  readonly round: number
  readonly self: PeerId
  /** All members, this peer included, in the order of their ids. */
  readonly members: readonly PeerId[]
  readonly aggregate: AggregationRule
  /**
   * Sends values to a member.
   * @param part a name that distinguishes the messages from one member to another; the same on both sides
   * @param notes at most 4 integers that the receiver gets along with the values
   * @param until gives the message up when it fires. The round can do without such a message; one without it must arrive
   */
  send(
    to: PeerId,
    part: string,
    values: Float32Array,
    format: WireFormat,
    notes?: readonly number[],
    until?: AbortSignal,
  ): Promise<void>
  /** Receives a member's values into `into`, and resolves with the notes. @param until ends the wait when it fires */
  receive(
    from: PeerId,
    part: string,
    into: Float32Array,
    format: WireFormat,
    until?: AbortSignal,
  ): Promise<readonly number[]>
  /**
   * Waits for all tasks. When one fails, it ends the others before it fails too, so that no buffer is written any more.
   */
  all(tasks: readonly Promise<unknown>[]): Promise<void>
}

/** Sets the vectors of a group's members to their mean, the same to the bit for all. */
export interface GroupMean {
  /**
   * Puts the mean in place of `values`. May be called again if something failed meanwhile.
   * @param note an integer that all members receive
   * @returns whether all sent the same note
   */
  mean(group: PeerGroup, values: Float32Array, note?: number): Promise<boolean>
  /** Call it when all members have taken the last mean. What its encoding left out is then due in the next. */
  commit(): void
}

/** The hash of each list of members, which usually serves many rounds. */
const hashes = new WeakMap<readonly PeerId[], string>()

/**
 * @param over ends the round: what waits fails with the signal's reason
 * @param onSent called with each message that left: its receiver, and a promise of whether it arrived
 */
export function peerGroup(
  mailbox: Mailbox,
  description: Pick<PeerGroup, 'round' | 'self' | 'members' | 'aggregate'>,
  over: AbortController,
  onSent: (to: PeerId, sent: Promise<SentMessage>) => void,
): PeerGroup {
  const { round, members } = description
  const group = hashes.get(members) ?? sha256Of(members.join('\n')).slice(0, 32)
  hashes.set(members, group)
  const { signal } = over
  return {
    ...description,
    send: async (to, part, values, format, notes = [], until) => {
      const sent = mailbox.send(to, { round, group, part, format }, values, notes, either(signal, until))
      if (!until) onSent(to, sent)
      await sent
    },
    receive: (from, part, into, format, until) =>
      mailbox.receive(from, { round, group, part, format }, into, either(signal, until)),
    all: async tasks => {
      try {
        await Promise.all(tasks)
      } catch (error) {
        over.abort(error)
        await Promise.allSettled(tasks)
        throw error
      }
    },
  }
}

const either = (signal: AbortSignal, other: AbortSignal | undefined): AbortSignal =>
  other ? AbortSignal.any([signal, other]) : signal

import * as z from 'zod'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { messages } from '../../../network/messages.ts'
import { converse } from '../../../network/request.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'

/** The bytes that are sent to measure a link: enough for a connection to reach its speed. */
export const MEASURED_BYTES = 1024 * 1024

const link = z.strictObject({
  /** The time of a round trip, in milliseconds. */
  roundTrip: z.number().min(0).max(60_000),
  /** The megabits a second that this peer receives; null if the other peer declined to send the bytes. */
  bandwidth: z.number().gt(0).max(1e6).nullable(),
})

const resources = z.strictObject({
  type: z.literal('resources'),
  /**
   * The bytes for training: what the peer's user allows, or else what is free or in its own use. Under PyTorch, this is
   * the memory of its GPU.
   */
  memory: z
    .int()
    .min(0)
    .max(2 ** 50),
  /** The tokens a second that the peer's share of the model takes while it computes; null before the first steps. */
  tokensPerSecond: z.number().gt(0).max(1e12).nullable(),
  /** The peer's link to another peer; null if none answered. */
  link: link.nullable(),
})

const ask = z.strictObject({ type: z.literal('ask') })

/**
 * Asks for a number of bytes. The answer has the same number, or 0 from a peer that has sent enough lately, and then
 * that many bytes follow.
 */
const echo = z.strictObject({ type: z.literal('echo'), bytes: z.int().min(0).max(MEASURED_BYTES) })

/**
 * The protocol by which `murmur plan` asks a peer for its memory, speed and link. Two peers also measure their link on
 * it.
 */
export const RESOURCES_PROTOCOL = declareProtocol({
  id: '/murmuration/resources/1.0.0',
  schemas: { message: z.discriminatedUnion('type', [ask, resources, echo]) },
  deadlineMs: 20_000, // the peer may have to try several links first
  discloses: 'timing',
  inSecureRun: 'allowed',
})

export const resourceMessages = messages(RESOURCES_PROTOCOL.schemas.message)

export type MeasuredLink = z.infer<typeof link>
export type PeerResources = Omit<z.infer<typeof resources>, 'type'>

/**
 * Asks a peer for its memory, speed and link. Nothing proves what it says.
 * @throws MurmurError `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`, `MESSAGE_INVALID`, `CHANNEL_BROKEN`, `TIMED_OUT`
 */
export async function askForResources(
  { transport, clock }: { transport: Transport; clock: Clock },
  peer: PeerId,
  signal: AbortSignal,
): Promise<PeerResources> {
  return await converse({ transport, clock }, RESOURCES_PROTOCOL, peer, signal, async (channel, inner) => {
    await resourceMessages.send(channel, { type: 'ask' }, inner)
    const { type: _, ...found } = await resourceMessages.receive(channel, ['resources'], inner)
    return found
  })
}

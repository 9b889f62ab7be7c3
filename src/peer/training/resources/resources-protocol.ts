import * as z from 'zod'
import type { Clock } from '../../../core/clock.ts'
import { withDeadline } from '../../../core/deadline.ts'
import { messages } from '../../../network/messages.ts'
import { request } from '../../../network/request.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'

/** What a peer has for a model: `murmur plan` asks for it. Two peers measure their link on the same protocol. */
export const RESOURCES_PROTOCOL = '/murmuration/resources/1.0.0'

/** Bytes of a measurement: enough for a connection to reach its speed. */
export const MEASURED_BYTES = 1024 * 1024

const link = z.strictObject({
  /** Milliseconds. */
  roundTrip: z.number().min(0).max(60_000),
  /** Megabits a second that this peer receives; null if nobody had them to send. */
  bandwidth: z.number().gt(0).max(1e6).nullable(),
})

const resources = z.strictObject({
  type: z.literal('resources'),
  /** Bytes for training: what its user allows, or else what is free or its own. Under PyTorch, of its GPU. */
  memory: z
    .int()
    .min(0)
    .max(2 ** 50),
  /** Tokens a second that its part of the model takes while it computes; null before the first steps. */
  tokensPerSecond: z.number().gt(0).max(1e12).nullable(),
  /** To another peer; null if none answered. */
  link: link.nullable(),
})

const ask = z.strictObject({ type: z.literal('ask') })

/** The answer has the same number, or 0 of a peer that has sent enough; then so many bytes follow. */
const echo = z.strictObject({ type: z.literal('echo'), bytes: z.int().min(0).max(MEASURED_BYTES) })

export const resourceMessages = messages(z.discriminatedUnion('type', [ask, resources, echo]))

export type MeasuredLink = z.infer<typeof link>
export type PeerResources = Omit<z.infer<typeof resources>, 'type'>

/** Milliseconds for an answer: the peer may have to try several links first. */
const ANSWER_TIMEOUT = 20_000

/**
 * Asks a peer what it has for a model. Nothing proves what it says.
 * @throws MurmurError `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`, `MESSAGE_INVALID`, `CHANNEL_BROKEN`, `TIMED_OUT`
 */
export async function askForResources(
  { transport, clock }: { transport: Transport; clock: Clock },
  peer: PeerId,
  signal: AbortSignal,
): Promise<PeerResources> {
  return await withDeadline(clock, ANSWER_TIMEOUT, `asking ${peer} for its resources`, signal, inner =>
    request(transport.open(peer, RESOURCES_PROTOCOL, inner), async channel => {
      await resourceMessages.send(channel, { type: 'ask' }, inner)
      const { type: _, ...found } = await resourceMessages.receive(channel, ['resources'], inner)
      return found
    }),
  )
}

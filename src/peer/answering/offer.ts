import * as z from 'zod'
import type { TokenSet } from '../../compute/data/tokenizers/tokenizer.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Clock } from '../../core/time/clock.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { converse, serve } from '../../network/request.ts'
import type { PeerId, Transport } from '../../network/transport.ts'

const EMPTY = new Uint8Array()

/** A bound on token ids, which is more than any vocabulary has. */
export const MOST_TOKENS = 2 ** 24

/** A bound on the context, which is more than any model here reads. It also bounds the longest answer. */
const LONGEST_CONTEXT = 2 ** 20

/**
 * What a peer says of the model that it serves to others. The name is shown to people, so it has no control characters.
 */
const offer = z.object({
  model: z.string().regex(/^\P{C}{1,128}$/u),
  parameters: z.int().min(1),
  /** The longest sequence, in tokens. */
  context: z.int().min(1).max(LONGEST_CONTEXT),
  tokens: z.object({ size: z.int().min(1).max(MOST_TOKENS), sha256: z.string().regex(/^[0-9a-f]{64}$/) }),
  /** The number of requests that the peer would take at present. */
  free: z.int().min(0),
})

/** The protocol that asks for a peer's offer: an empty message, and the offer in reply. */
const OFFER_PROTOCOL = declareProtocol({
  id: '/murmuration/offer/1.0.0',
  schemas: { offer },
  deadlineMs: 10_000,
  discloses: 'setup',
  inSecureRun: 'refused',
})

export type Offer = z.infer<typeof offer>

/** Whether the offered model has the same vocabulary. */
export function hasTokens({ tokens }: Offer, { size, sha256 }: TokenSet): boolean {
  return tokens.sha256 === sha256 && tokens.size === size
}

/** Tells peers that ask what this one offers. */
export async function serveOffer(link: { transport: Transport; clock: Clock }, own: () => Offer): Promise<void> {
  await serve(link, OFFER_PROTOCOL, async (channel, signal) => {
    await channel.receive(signal)
    await sendMessage(channel, own(), signal)
  })
}

/**
 * Asks a peer which model it offers.
 * @returns the offer, and the round-trip time in milliseconds
 * @throws MurmurError `PROTOCOL_MISMATCH` if it offers nothing; see `Transport.open`
 */
export async function askForOffer(
  { transport, clock }: { transport: Transport; clock: Clock },
  peer: PeerId,
  signal: AbortSignal,
): Promise<{ offer: Offer; roundTripMs: number }> {
  return await converse({ transport, clock }, OFFER_PROTOCOL, peer, signal, async (channel, inner) => {
    const begun = clock.now()
    await channel.send(EMPTY, inner)
    return { offer: await receiveMessage(channel, offer, inner), roundTripMs: clock.now() - begun }
  })
}

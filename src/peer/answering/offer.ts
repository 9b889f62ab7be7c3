import * as z from 'zod'
import type { TokenSet } from '../../compute/data/token-set.ts'
import type { Clock } from '../../core/clock.ts'
import { declareProtocol } from '../../core/protocols.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { converse, serve } from '../../network/request.ts'
import type { PeerId, Transport } from '../../network/transport.ts'

const EMPTY = new Uint8Array()

/** More tokens than any vocabulary has. */
export const MOST_TOKENS = 2 ** 24

/** More tokens than any model here reads. The longest answer depends on it. */
const LONGEST_CONTEXT = 2 ** 20

/** What a peer says of the model with which it answers others. Shown to people, so it has no control characters. */
const offer = z.object({
  model: z.string().regex(/^\P{C}{1,128}$/u),
  parameters: z.int().min(1),
  /** Longest sequence, in tokens. */
  context: z.int().min(1).max(LONGEST_CONTEXT),
  tokens: z.object({ size: z.int().min(1).max(MOST_TOKENS), sha256: z.string().regex(/^[0-9a-f]{64}$/) }),
  /** Questions that it would take now. */
  free: z.int().min(0),
})

/** An empty question, and the offer. */
const OFFER_PROTOCOL = declareProtocol({
  id: '/murmuration/offer/1.0.0',
  schemas: { offer },
  deadlineMs: 10_000,
  discloses: 'setup',
  inSecureRun: 'refused',
})

export type Offer = z.infer<typeof offer>

/** Whether the model reads and writes the same tokens. */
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

/** @returns the offer, and the milliseconds of the way there and back @throws MurmurError `PROTOCOL_MISMATCH` if it offers nothing; see `Transport.open` */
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

import * as z from 'zod'
import type { Clock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { PEER_NAME } from '../../core/peer-name.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { request } from '../../network/request.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { OBJECTIONS, type Objection } from './terms.ts'

/** A site that refuses a run's settings says which, before it leaves. */
const REFUSAL_PROTOCOL = '/murmuration/refusal/1.0.0'

const TIMEOUT_MS = 5000
const MOST_KEYS = 8
/** Each site is named once. */
const MOST_SITES = 256

const refusal = z.object({
  name: z.string().regex(PEER_NAME),
  kinds: z.array(z.enum(['protection', 'data', 'restart', 'settings'])).max(4),
  keys: z.array(z.string().regex(/^[\w.]{1,64}$/)).max(MOST_KEYS),
})

interface Components {
  transport: Transport
  clock: Clock
}

export async function hearRefusals({ transport, clock }: Components, telemetry: Telemetry): Promise<void> {
  const heard = new Set<PeerId>()
  await transport.handle(REFUSAL_PROTOCOL, (channel, signal) =>
    withDeadline(clock, TIMEOUT_MS, 'reading a refusal', signal, async inner => {
      const { name, kinds, keys } = await receiveMessage(channel, refusal, inner)
      const what = kinds.map(kind => OBJECTIONS[kind]).join(', nor to ')
      const message = `${name} stays out: its operator has not agreed to ${what} (${keys.join(', ')})`
      if (!heard.has(channel.peer) && heard.size < MOST_SITES) {
        heard.add(channel.peer)
        warn(telemetry, 'site-refused', message)
      }
      await sendMessage(channel, {}, inner)
    }),
  )
}

/** Tells the connected members. Never rejects: the refusal holds whether or not they hear of it. */
export async function tellRefusal(
  { transport, clock }: Components,
  name: string,
  objections: readonly Objection[],
  signal: AbortSignal,
): Promise<void> {
  const keys = objections.flatMap(({ changes }) => changes.map(({ key }) => key.replace(/[^\w.]/g, '_').slice(0, 64)))
  const message = { name, kinds: objections.map(({ kind }) => kind), keys: keys.slice(0, MOST_KEYS) }
  const tell = (peer: PeerId): Promise<unknown> =>
    withDeadline(clock, TIMEOUT_MS, 'telling a refusal', signal, inner =>
      request(transport.open(peer, REFUSAL_PROTOCOL, inner), async channel => {
        await sendMessage(channel, message, inner)
        await channel.receive(inner)
      }),
    )
  await Promise.allSettled(transport.connected().map(tell))
}

import type { Clock } from '../../../core/time/clock.ts'
import { request } from '../../../network/request.ts'
import type { Channel, PeerId, Transport } from '../../../network/transport.ts'
import { MEASURED_BYTES, type MeasuredLink, RESOURCES_PROTOCOL, resourceMessages } from './resources-protocol.ts'

/** The number of round trips that are timed. The fastest counts, since a busy peer answers late. */
export const ROUND_TRIPS = 5

/** The milliseconds after which a slow link has shown enough. */
const RECEIVING_MS = 2000

/** The megabits a second that are reported if all bytes arrive at once. */
const MOST_BANDWIDTH = 1e6

/** Measures the link to another peer, which answers on the same protocol. */
export async function measureLink(
  { transport, clock }: { transport: Transport; clock: Clock },
  peer: PeerId,
  signal: AbortSignal,
): Promise<MeasuredLink> {
  const stream = transport.open(peer, RESOURCES_PROTOCOL.id, signal, MEASURED_BYTES)
  return await request(stream, async channel => {
    let roundTrip = Infinity
    for (let i = 0; i < ROUND_TRIPS; i++) {
      const start = clock.now()
      await echo(channel, 0, signal)
      roundTrip = Math.min(roundTrip, clock.now() - start)
    }
    const bytes = await echo(channel, MEASURED_BYTES, signal)
    return { roundTrip, bandwidth: bytes === MEASURED_BYTES ? await bandwidthOf(channel, clock, signal) : null }
  })
}

async function echo(channel: Channel, bytes: number, signal: AbortSignal): Promise<number> {
  await resourceMessages.send(channel, { type: 'echo', bytes }, signal)
  return (await resourceMessages.receive(channel, ['echo'], signal)).bytes
}

/**
 * Returns the megabits a second of the incoming bytes. Only the second half is timed, because a connection begins
 * slowly; on a slow link, whatever comes in time.
 */
async function bandwidthOf(channel: Channel, clock: Clock, signal: AbortSignal): Promise<number> {
  let received = 0
  let since: { at: number; received: number; isHalf: boolean } | undefined
  const start = clock.now()
  for await (const { length } of channel.receiveBulk(MEASURED_BYTES, signal)) {
    received += length
    const isHalf = received >= MEASURED_BYTES / 2
    if (!since || (isHalf && !since.isHalf)) since = { at: clock.now(), received, isHalf }
    if (clock.now() > start + RECEIVING_MS) break
  }
  if (received < MEASURED_BYTES) channel.abort(new Error('The link is measured')) // the rest need not come
  // On a slow link, time may be up before another chunk comes: then all of them count.
  const from = since && received > since.received ? since : { at: start, received: 0 }
  const ms = clock.now() - from.at
  const bits = 8 * (received - from.received)
  return ms > 0 && bits > 0 ? Math.min(MOST_BANDWIDTH, bits / ms / 1000) : MOST_BANDWIDTH
}

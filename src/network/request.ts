import type * as z from 'zod'
import type { Protocol } from '../core/mesh/protocols.ts'
import type { Clock } from '../core/time/clock.ts'
import { withDeadline } from '../core/time/deadline.ts'
import { receiveMessage, sendMessage } from './messages.ts'
import type { Channel, ChannelHandler, PeerId, Transport } from './transport.ts'

interface Link {
  transport: Transport
  clock: Pick<Clock, 'sleep'>
}

type Timed = Protocol<Protocol['schemas'], number>
type Askable<Q, A> = Protocol<{ question: z.ZodType<Q>; answer: z.ZodType<A> }, number>

/**
 * Sends a protocol's question and checks its answer, within its deadline.
 * @throws MurmurError `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`, `MESSAGE_INVALID`, `CHANNEL_BROKEN`, `TIMED_OUT`
 */
export function ask<Q extends object, A>(
  link: Link,
  protocol: Askable<Q, A>,
  { peer, question }: { peer: PeerId; question: NoInfer<Q> },
  signal: AbortSignal,
): Promise<A> {
  return converse(link, protocol, peer, signal, (channel, inner) => askOn(channel, protocol, question, inner))
}

/** Sends a question and checks its answer, on a stream that is open already. */
export async function askOn<Q extends object, A>(
  channel: Channel,
  protocol: Askable<Q, A>,
  question: NoInfer<Q>,
  signal: AbortSignal,
): Promise<A> {
  await sendMessage(channel, question, signal)
  return await receiveMessage(channel, protocol.schemas.answer, signal)
}

/**
 * Answers a protocol's questions, as the other side of `ask`. @param respond returns nothing to end the stream without
 * an answer
 */
export function answer<Q, A extends object>(
  link: Link,
  protocol: Askable<Q, A>,
  respond: (question: Q, peer: PeerId) => NoInfer<A> | undefined,
): Promise<void> {
  return serve(link, protocol, async (channel, signal) => {
    const response = respond(await receiveMessage(channel, protocol.schemas.question, signal), channel.peer)
    if (response) await sendMessage(channel, response, signal)
  })
}

/** Makes a request of any form on a new stream, all of it within the protocol's deadline. */
export function converse<T>(
  { transport, clock }: Link,
  protocol: Timed,
  peer: PeerId,
  signal: AbortSignal,
  talk: (channel: Channel, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return inTime(clock, protocol, peer, signal, inner =>
    request(transport.open(peer, protocol.id, inner), channel => talk(channel, inner)),
  )
}

/** Handles a protocol's requests within its deadline, as the other side of `converse`. */
export function serve({ transport, clock }: Link, protocol: Timed, handler: ChannelHandler): Promise<void> {
  return transport.handle(protocol.id, (channel, signal) =>
    inTime(clock, protocol, channel.peer, signal, inner => handler(channel, inner)),
  )
}

/**
 * Makes a request that may last long. The deadline holds for opening its stream, and `talk` bounds each further step
 * with `inTime`.
 */
export function longRequest<T>(
  { transport, clock }: Link,
  protocol: Timed,
  { peer, expectedBytes }: { peer: PeerId; expectedBytes?: number },
  signal: AbortSignal,
  talk: (channel: Channel) => Promise<T>,
): Promise<T> {
  return request(
    inTime(clock, protocol, peer, signal, inner => transport.open(peer, protocol.id, inner, expectedBytes)),
    talk,
  )
}

/** Runs a task within the protocol's deadline. */
export function inTime<T>(
  clock: Link['clock'],
  { name, deadlineMs }: Timed,
  peer: PeerId,
  signal: AbortSignal,
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return withDeadline(clock, deadlineMs, `the ${name} request with ${peer}`, signal, task)
}

/** Asks a peer something on a stream of its own, which is closed after the answer and reset if there is none. */
export async function request<T>(stream: Promise<Channel>, talk: (channel: Channel) => Promise<T>): Promise<T> {
  const channel = await stream
  try {
    const result = await talk(channel)
    channel.close().catch(error => channel.abort(error))
    return result
  } catch (error) {
    channel.abort(error as Error)
    throw error
  }
}

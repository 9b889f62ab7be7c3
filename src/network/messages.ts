import type * as z from 'zod'
import { pooledText } from '../core/bytes/copy-bytes.ts'
import { MurmurError } from '../core/errors.ts'
import type { Channel } from './transport.ts'

const decoder = new TextDecoder('utf-8', { fatal: true })

/**
 * Sends a control message as JSON. What arrives is untrusted: the channel bounds its size (`MAX_MESSAGE_BYTES`), a
 * schema its content. A protocol's version is part of its name; the first message of a stream may carry a finer one.
 */
export function sendMessage(channel: Channel, content: object, signal: AbortSignal): Promise<void> {
  return channel.send(pooledText(JSON.stringify(content)), signal)
}

/** The most characters quoted from a schema's complaint, which names unknown keys as the peer sent them. */
const MAX_QUOTED = 200

/**
 * Receives a JSON message, and checks it against a schema.
 * @throws MurmurError `MESSAGE_INVALID`
 */
export async function receiveMessage<M>(channel: Channel, schema: z.ZodType<M>, signal: AbortSignal): Promise<M> {
  const result = schema.safeParse(parseJson(await channel.receive(signal)))
  if (result.success) return result.data
  const { path, message } = result.error.issues[0]!
  throw invalid(
    channel,
    `Expected a valid message from peer ${channel.peer}, got ${path.join('.') || 'one'}: ${message.slice(0, MAX_QUOTED)}`,
  )
}

/** The messages of one protocol, distinguished by their `type`. */
export interface Messages<M extends { type: string }> {
  send(channel: Channel, content: M, signal: AbortSignal): Promise<void>
  /** Receives the next message, which must be of one of the types. @throws MurmurError `MESSAGE_INVALID` */
  receive<T extends M['type']>(
    channel: Channel,
    types: readonly T[],
    signal: AbortSignal,
  ): Promise<Extract<M, { type: T }>>
}

export function messages<M extends { type: string }>(schema: z.ZodType<M>): Messages<M> {
  return {
    send: sendMessage,
    async receive(channel, types, signal) {
      const message = await receiveMessage(channel, schema, signal)
      if (isOneOf(message, types)) return message
      throw invalid(channel, `Expected ${types.join(' or ')} from peer ${channel.peer}, got ${message.type}`)
    },
  }
}

function isOneOf<M extends { type: string }, T extends M['type']>(
  message: M,
  types: readonly T[],
): message is Extract<M, { type: T }> {
  return types.some(type => type === message.type)
}

/** Parses JSON in UTF-8. For anything else it returns undefined, which no schema takes. */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes))
  } catch {
    return undefined
  }
}

function invalid({ peer }: Channel, message: string): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message, details: { peer } })
}

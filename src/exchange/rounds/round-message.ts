import * as z from 'zod'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import type { Channel } from '../../network/transport.ts'

const VERSION = 1

const messageHeader = z.object({
  version: z.literal(VERSION),
  run: z.string().max(128),
  /** The number of the averaging round. Messages of an earlier one are discarded. */
  round: z.int().min(0),
  /** A hash of the members, so that peers with different membership views do not mix. */
  group: z.string().max(64),
  /**
   * A name that distinguishes the messages of one round. If it is empty, the message only announces that its sender is
   * in this round, and with a note also that it makes progress.
   */
  part: z.string().max(64),
  /** Number of values, and of the bytes that encode them. */
  length: z.int().min(0),
  bytes: z.int().min(0),
  /** The name of the values' encoding, its settings included. */
  format: z.string().max(64),
  /** What the algorithm sends along with the values. */
  notes: z.array(z.int()).max(4),
})

export type MessageHeader = z.infer<typeof messageHeader>

const answer = z.object({
  version: z.literal(VERSION),
  /** The receiver's round, if it discarded the message; without it, the message was taken. */
  overtaken: z.int().min(0).optional(),
})

/**
 * The protocol of averaging rounds. Each member opens one stream to each other, and sends on it for every message a
 * header as JSON, and then the encoded values. The stream stays open for the messages that follow. The receiver answers
 * each message, in the same order.
 */
export const ROUND_PROTOCOL = declareProtocol({
  id: '/murmuration/round/1.0.0',
  schemas: { header: messageHeader, answer },
  deadlineMs: 'adaptive',
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'refused',
  isEssential: true,
})

export type Answer = z.infer<typeof answer>

export function sendHeader(
  channel: Channel,
  header: Omit<MessageHeader, 'version'>,
  signal: AbortSignal,
): Promise<void> {
  return sendMessage(channel, { version: VERSION, ...header }, signal)
}

/** @throws MurmurError `MESSAGE_INVALID` */
export function receiveHeader(channel: Channel, signal: AbortSignal): Promise<MessageHeader> {
  return receiveMessage(channel, messageHeader, signal)
}

export function sendAnswer(channel: Channel, content: Omit<Answer, 'version'>, signal: AbortSignal): Promise<void> {
  return sendMessage(channel, { version: VERSION, ...content }, signal)
}

/** @throws MurmurError `MESSAGE_INVALID` */
export function receiveAnswer(channel: Channel, signal: AbortSignal): Promise<Answer> {
  return receiveMessage(channel, answer, signal)
}

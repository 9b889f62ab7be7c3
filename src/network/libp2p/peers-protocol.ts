import * as z from 'zod'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { receiveMessage, sendMessage } from '../messages.ts'
import { askOn } from '../request.ts'
import { type Channel, MAX_MESSAGE_BYTES, type PeerId } from '../transport.ts'
import { MAX_ADDRESS_LENGTH, MAX_ADDRESSES } from './addresses.ts'

/** The largest number of peers in one answer. */
export const MAX_PEERS = 32

const MAX_TOPICS = 16
const MAX_TOPIC_LENGTH = 256

const Question = z.strictObject({ topics: z.array(z.string().max(MAX_TOPIC_LENGTH)).max(MAX_TOPICS) })

const Answer = z.strictObject({
  peers: z
    .array(
      z.strictObject({
        id: z.string().max(128),
        addresses: z.array(z.string().max(MAX_ADDRESS_LENGTH)).max(MAX_ADDRESSES),
      }),
    )
    .max(MAX_PEERS),
})

/**
 * Asks a known peer for others, with one question and one answer in JSON. The answer holds peers connected to the one
 * asked, and if topics were named only subscribers of one of them: a node that introduces the peers of many runs brings
 * each to its own.
 */
export const PEERS_PROTOCOL = declareProtocol({
  id: '/murmuration/peers/1.0.0',
  schemas: { question: Question, answer: Answer },
  deadlineMs: 5000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

export interface KnownPeer {
  id: PeerId
  addresses: readonly string[]
}

/** @throws MurmurError `MESSAGE_INVALID`; whatever the channel throws */
export async function askForPeers(
  channel: Channel,
  topics: readonly string[],
  signal: AbortSignal,
): Promise<KnownPeer[]> {
  return (await askOn(channel, PEERS_PROTOCOL, { topics: topics.slice(0, MAX_TOPICS) }, signal)).peers
}

/**
 * Answers one question of `PEERS_PROTOCOL`.
 * @param known lists at most `MAX_PEERS` peers for the asker
 */
export async function answerWithPeers(
  channel: Channel,
  known: (topics: readonly string[]) => Promise<KnownPeer[]>,
  signal: AbortSignal,
): Promise<void> {
  const { topics } = await receiveMessage(channel, Question, signal)
  const peers = await known(topics)
  while (new TextEncoder().encode(JSON.stringify({ peers })).length > MAX_MESSAGE_BYTES) peers.pop()
  await sendMessage(channel, { peers }, signal)
}

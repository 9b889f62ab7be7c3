import * as z from 'zod'
import { BYTES_PER_EXPERT, MOST_EXPERTS } from '../../../compute/data/routing/router.ts'
import { LARGEST_TOKENIZER } from '../../../compute/data/tokenizer-json.ts'
import type { Clock } from '../../../core/clock.ts'
import { withDeadline } from '../../../core/deadline.ts'
import { progressClock } from '../../../core/progress-clock.ts'
import { receiveMessage, sendMessage } from '../../../network/messages.ts'
import { request } from '../../../network/request.ts'
import type { Channel, PeerId, Transport } from '../../../network/transport.ts'

/** The files that a peer fetches, with their largest size in bytes: of a run that it joins, and of a model that it asks. */
const LARGEST = {
  tokenizer: LARGEST_TOKENIZER,
  router: MOST_EXPERTS * BYTES_PER_EXPERT,
  language: LARGEST_TOKENIZER,
  tensors: 16 * 1024 * 1024,
  layout: 16 * 1024 * 1024,
  result: 2 * 1024 * 1024,
  /** Unless the caller allows for its model. */
  optimizer: 1024 * 1024,
}

type RunFile = keyof typeof LARGEST

const protocolOf = (file: RunFile): string => `/murmuration/${file}/1.0.0`

/** Milliseconds for an answer, and for a transfer that has stalled. */
const ANSWER_TIMEOUT = 15_000
/** Bytes sent at a time. */
const CHUNK = 64 * 1024

const headerOf = (largest: number) => z.strictObject({ bytes: z.int().min(1).max(largest) })

interface FileComponents {
  transport: Transport
  clock: Clock
}

/** Sends a file of the run to peers that ask: its size in a message, then its bytes. */
export async function serveFile(
  { transport, clock }: FileComponents,
  file: RunFile,
  source: Uint8Array | (() => Uint8Array | Promise<Uint8Array>),
): Promise<void> {
  await transport.handle(protocolOf(file), (channel, signal) =>
    withDeadline(
      progressOf(clock, channel),
      ANSWER_TIMEOUT,
      `sending the ${file} to ${channel.peer}`,
      signal,
      async inner => {
        const content = typeof source === 'function' ? await source() : source
        await sendMessage(channel, { bytes: content.length }, inner)
        await channel.sendBulk(chunksOf(content), inner)
      },
    ),
  )
}

/**
 * Asks a peer for a file of its run. The content is not checked: compare its hash with the specification's.
 * @throws MurmurError `MESSAGE_INVALID`, `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`, `CHANNEL_BROKEN`, `TIMED_OUT`
 */
export async function fetchFile(
  { transport, clock }: FileComponents,
  peer: PeerId,
  file: RunFile,
  signal: AbortSignal,
  largest = LARGEST[file],
): Promise<Uint8Array> {
  const within = <T>(timer: Pick<Clock, 'sleep'>, task: (signal: AbortSignal) => Promise<T>) =>
    withDeadline(timer, ANSWER_TIMEOUT, `asking ${peer} for its ${file}`, signal, task)
  const stream = within(clock, inner => transport.open(peer, protocolOf(file), inner))
  return await request(stream, async channel => {
    const { bytes } = await within(clock, inner => receiveMessage(channel, headerOf(largest), inner))
    return await within(progressOf(clock, channel), inner => receive(channel, bytes, inner))
  })
}

const progressOf = (clock: Clock, channel: Channel) =>
  progressClock(clock, () => channel.bytesSent + channel.bytesReceived)

function* chunksOf(content: Uint8Array): Generator<Uint8Array> {
  for (let start = 0; start < content.length; start += CHUNK) yield content.subarray(start, start + CHUNK)
}

async function receive(channel: Channel, bytes: number, signal: AbortSignal): Promise<Uint8Array> {
  const content = new Uint8Array(bytes)
  let filled = 0
  for await (const chunk of channel.receiveBulk(bytes, signal)) {
    content.set(chunk, filled)
    filled += chunk.length
  }
  return content
}

import * as z from 'zod'
import { BYTES_PER_EXPERT, MOST_EXPERTS } from '../../compute/data/routing/router.ts'
import { LARGEST_TOKENIZER } from '../../compute/data/tokenizers/tokenizer-json.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Clock } from '../../core/time/clock.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { inTime, longRequest } from '../../network/request.ts'
import { type Channel, type PeerId, receiveBytes, type Transport } from '../../network/transport.ts'

const headerOf = (largest: number) => z.strictObject({ bytes: z.int().min(1).max(largest) })

/** Returns the settings that the protocols of all files share. @param largest the file's largest size, in bytes */
const fileOf = (name: string, largest: number) =>
  ({ id: `/murmuration/${name}/1.0.0`, schemas: { header: headerOf(largest) }, deadlineMs: 15_000 }) as const

const MIB = 1024 * 1024

/**
 * The protocol of each file that a peer fetches: from a run that it joins, or from a model that it sends requests to.
 */
const FILES = {
  tokenizer: declareProtocol({ ...fileOf('tokenizer', LARGEST_TOKENIZER), discloses: 'setup', inSecureRun: 'allowed' }),
  router: declareProtocol({
    ...fileOf('router', MOST_EXPERTS * BYTES_PER_EXPERT),
    discloses: 'activations',
    inSecureRun: 'refused',
  }),
  language: declareProtocol({ ...fileOf('language', LARGEST_TOKENIZER), discloses: 'setup', inSecureRun: 'refused' }),
  tensors: declareProtocol({ ...fileOf('tensors', 16 * MIB), discloses: 'buffers', inSecureRun: 'allowed' }),
  layout: declareProtocol({ ...fileOf('layout', 16 * MIB), discloses: 'setup', inSecureRun: 'allowed' }),
  result: declareProtocol({ ...fileOf('result', 16 * MIB), discloses: 'protocol', inSecureRun: 'allowed' }),
  optimizer: declareProtocol({
    ...fileOf('optimizer', MIB), // unless the caller allows for its model
    discloses: 'model',
    audit: { sender: 'responder', content: 'optimizer' },
    inSecureRun: 'allowed',
  }),
}

type RunFile = keyof typeof FILES

/** The number of bytes sent at a time. */
const CHUNK = 64 * 1024

export interface TransferLink {
  transport: Transport
  clock: Clock
}

/** Sends a file of the run to peers that ask: its size in a message, then its bytes. */
export async function serveFile(
  { transport, clock }: TransferLink,
  file: RunFile,
  source: Uint8Array | (() => Uint8Array | Promise<Uint8Array>),
): Promise<void> {
  await transport.handle(FILES[file].id, (channel, signal) =>
    inTime(progressOf(clock, channel), FILES[file], channel.peer, signal, async inner => {
      const content = typeof source === 'function' ? await source() : source
      await sendMessage(channel, { bytes: content.length }, inner)
      await channel.sendBulk(chunksOf(content), inner)
    }),
  )
}

/**
 * Asks a peer for a file of its run. The content is not checked: compare its hash with the specification's.
 * @throws MurmurError `MESSAGE_INVALID`, `PEER_UNREACHABLE`, `PROTOCOL_MISMATCH`, `CHANNEL_BROKEN`, `TIMED_OUT`
 */
export async function fetchFile(
  { transport, clock }: TransferLink,
  peer: PeerId,
  file: RunFile,
  signal: AbortSignal,
  largest?: number,
): Promise<Uint8Array> {
  const protocol = FILES[file]
  const header = largest ? headerOf(largest) : protocol.schemas.header
  return await longRequest({ transport, clock }, protocol, { peer }, signal, async channel => {
    const { bytes } = await inTime(clock, protocol, peer, signal, inner => receiveMessage(channel, header, inner))
    return await inTime(progressOf(clock, channel), protocol, peer, signal, inner =>
      receiveBytes(channel, bytes, inner),
    )
  })
}

const progressOf = (clock: Clock, channel: Channel) =>
  progressClock(clock, () => channel.bytesSent + channel.bytesReceived)

function* chunksOf(content: Uint8Array): Generator<Uint8Array> {
  for (let start = 0; start < content.length; start += CHUNK) yield content.subarray(start, start + CHUNK)
}

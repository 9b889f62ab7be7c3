import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { isErrorCode } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { type Channel, receiveChunks } from '../../network/transport.ts'
import type { Encoding } from './codec.ts'
import { float32, float32Views } from './float32.ts'

/** The bytes sent between two turns of the event loop, which is about a millisecond of coding. */
const BYTES_PER_TURN = 256 * 1024

type BulkSender = Pick<Channel, 'sendBulk' | 'copiesChunks'>

/** Sends encoded values; `values` may be overwritten once it has resolved. @throws MurmurError `VALUES_INVALID` */
export async function sendValues(
  channel: BulkSender,
  encoding: Encoding,
  values: Float32Array,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const chunks = whileWanted(channel.copiesChunks ? lentChunks(encoding, values) : encoding.encode(values), signal)
  const isShort = encoding.encodedLength(values.length) < BYTES_PER_TURN
  await channel.sendBulk(isShort ? chunks : paced(chunks, clock), signal)
}

/** Encodes values for a reader that is done with each chunk when it asks for the next. */
export function lentChunks(encoding: Encoding, values: Float32Array): Iterable<Uint8Array> {
  return encoding === float32 ? float32Views(values) : freed(encoding.encode(values))
}

/** Sends chunks, and frees those that the channel has copied: see `freeBytes`. */
export async function sendChunks(
  channel: BulkSender,
  chunks: Iterable<Uint8Array>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  await channel.sendBulk(paced(whileWanted(channel.copiesChunks ? freed(chunks) : chunks, signal), clock), signal)
}

function* freed(chunks: Iterable<Uint8Array>): Generator<Uint8Array> {
  for (const chunk of chunks) {
    yield chunk
    freeBytes(chunk)
  }
}

/** Makes no chunk once the signal has fired, since the buffers may belong to the next exchange by then. */
function* whileWanted(chunks: Iterable<Uint8Array>, signal: AbortSignal): Generator<Uint8Array> {
  for (const chunk of chunks) {
    yield chunk
    signal.throwIfAborted()
  }
}

/** Lets the event loop turn now and then, so that coding a large vector never stalls the network. */
async function* paced(chunks: Iterable<Uint8Array>, clock: Clock): AsyncGenerator<Uint8Array> {
  let bytes = 0
  for (const chunk of chunks) {
    bytes += chunk.length
    yield chunk
    if (bytes < BYTES_PER_TURN) continue
    bytes = 0
    await clock.turn()
  }
}

/**
 * Receives encoded values into `into`, whose content is undefined after a failure. Bad values do not end the stream
 * early: the rest is read and dropped, so that the sender receives the reason for the refusal.
 * @throws MurmurError `VALUES_INVALID`
 */
export async function receiveValues(
  channel: Channel,
  encoding: Encoding,
  into: Float32Array,
  signal: AbortSignal,
  errorBounds?: Float32Array,
): Promise<void> {
  const decoder = encoding.decoder(into, errorBounds)
  let refused: unknown
  const decode = (chunk: Uint8Array) => {
    if (refused) return
    try {
      decoder.write(chunk)
    } catch (error) {
      if (!isErrorCode(error, 'VALUES_INVALID')) throw error
      refused = error
    }
  }
  await receiveChunks(channel, encoding.encodedLength(into.length), decode, signal)
  if (refused) throw refused
  decoder.end()
}

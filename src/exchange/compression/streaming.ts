import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { isErrorCode } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { type Channel, receiveChunks } from '../../network/transport.ts'
import type { Encoding } from './codec.ts'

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
  await sendChunks(channel, encoding.encode(values), clock, signal)
}

/**
 * Sends chunks, and lets the event loop turn now and then, so that coding a large vector never stalls the network. It
 * makes no chunk once the signal has fired, since the buffers may belong to the next exchange by then. It frees the
 * chunks that the channel has copied: see `freeBytes`.
 */
export async function sendChunks(
  channel: BulkSender,
  chunks: Iterable<Uint8Array>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  async function* paced(): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for (const chunk of chunks) {
      bytes += chunk.length
      yield chunk
      if (channel.copiesChunks) freeBytes(chunk)
      if (bytes >= BYTES_PER_TURN) {
        bytes = 0
        await clock.turn()
      }
      signal.throwIfAborted()
    }
  }
  await channel.sendBulk(paced(), signal)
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

import type { Connection } from '@libp2p/interface'
import { type ByteStream, channelBroken } from '../byte-stream.ts'
import { sendWindowOf } from './muxer.ts'
import { libp2pByteStream } from './stream.ts'

/**
 * The prefix of the protocols whose first message may be sent before they are negotiated. Pairwise exchanges open a
 * stream each, and send only a short offer before they read.
 */
const EARLY = '/murmuration/average/'

/** For each connection, the protocol with that prefix which the other end has accepted before. */
const accepted = new WeakMap<Connection, string>()

/**
 * Opens a stream. Negotiating its protocol takes a round trip, so where the answer is known, the first message follows the proposal at
 * once. The bytes are those of multistream-select either way.
 */
export async function openStream(connection: Connection, protocol: string, signal: AbortSignal): Promise<ByteStream> {
  const peer = connection.remotePeer.toString()
  const options = { signal, runOnLimitedConnection: true, isNegotiated: accepted.get(connection) === protocol }
  const stream = await connection.newStream(protocol, options)
  const bytes = libp2pByteStream(peer, stream)
  if (protocol.startsWith(EARLY) && sendWindowOf(stream)) accepted.set(connection, protocol)
  if (!options.isNegotiated) return bytes

  // Below 128, a length is its own varint.
  const lines = ['/multistream/1.0.0', protocol].map(line => `${String.fromCharCode(line.length + 1)}${line}\n`)
  const proposal = new TextEncoder().encode(lines.join(''))
  await bytes.write([proposal], signal).catch((error: Error) => {
    bytes.abort(error)
    throw error
  })
  let echoed = 0
  const read = bytes.read.bind(bytes)
  bytes.read = async until => {
    while (echoed < proposal.length) {
      const chunk = await read(until)
      const rest = proposal.length - echoed
      if (!chunk?.subarray(0, rest).every(byte => byte === proposal[echoed++])) {
        accepted.delete(connection)
        const error = channelBroken(peer, `was refused for ${protocol}`)
        bytes.abort(error)
        throw error
      }
      if (chunk.length > rest) return chunk.subarray(rest)
    }
    return await read(until)
  }
  return bytes
}

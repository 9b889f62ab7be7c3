import { constants, fstatSync } from 'node:fs'
import { Socket } from 'node:net'
import { MurmurError } from '../../core/errors.ts'

const BUFFER_BYTES = 2 ** 18

/**
 * Opens standard input as one end of a socket pair to the training program. It has no address, so no other process can
 * connect to it. All chunks share one buffer, because garbage-collecting a fresh one for every 64 KiB of a large model
 * takes a third of the peer's time.
 */
export function inheritedSocket(): { socket: Socket; chunks: AsyncIterator<Uint8Array> } {
  const input = fstatSync(0)
  // Windows has a duplex pipe instead, for which `isFIFO` is always false.
  const isPipe = process.platform === 'win32' && (input.mode & constants.S_IFMT) === constants.S_IFIFO
  if (!input.isSocket() && !isPipe) {
    const message =
      'Expected a socket as standard input: the Python package murmur_mesh starts this command (docs/guides/pytorch.md)'
    throw new MurmurError({ code: 'USAGE', message })
  }
  const buffer = new Uint8Array(BUFFER_BYTES)
  let arrived = Promise.withResolvers<number>()
  const callback = (length: number): boolean => {
    arrived.resolve(length)
    return false // pauses until the chunk is used up
  }
  const socket = new Socket({ fd: 0, readable: true, writable: true, onread: { buffer, callback } })
  for (const event of ['end', 'close']) socket.once(event, () => arrived.resolve(0))
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let length = await arrived.promise; length > 0; length = await arrived.promise) {
      yield buffer.subarray(0, length)
      if (socket.destroyed || socket.readableEnded) return
      arrived = Promise.withResolvers()
      socket.resume()
    }
  }
  return { socket, chunks: chunks() }
}

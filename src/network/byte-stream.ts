import { MurmurError } from '../core/errors.ts'
import type { PeerId, TakeChunk } from './transport.ts'

/** What a transport must supply to carry a `FramedChannel`: raw bytes both ways, with back-pressure both ways. */
export interface ByteStream {
  /** Fires when the stream was reset, by whichever side, with the error that reads and writes now fail with. */
  readonly broken: AbortSignal
  /** Whether `write` copies each chunk as it takes it: see `Channel.copiesChunks`. */
  readonly copiesChunks?: boolean
  /**
   * Hands every chunk over, taking the next one only when there is room. Chunks must not be changed afterwards, unless
   * `copiesChunks` is set.
   * @throws MurmurError `CHANNEL_BROKEN`, or the signal's reason
   */
  write(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>
  /**
   * Reads the next bytes, at least one; undefined when the other side has ended. A cancelled read loses nothing.
   * @throws MurmurError `CHANNEL_BROKEN`, or the signal's reason
   */
  read(signal: AbortSignal): Promise<Uint8Array | undefined>
  /**
   * Hands the next `length` bytes to `take` as they arrive, or fewer if the other side ends.
   * @throws as `read` does, or what `take` throws
   */
  readEach?(length: number, take: TakeChunk, signal: AbortSignal): Promise<void>
  /** Ends the bytes to the other side. It takes a bounded time, and never rejects. */
  close(): Promise<void>
  /** Closes the stream as `close` does, and also stops reading: what still arrives is discarded. */
  release(): Promise<void>
  /** Resets both directions at once. */
  abort(error: Error): void
}

export function channelBroken(peer: PeerId, how: string, cause?: unknown): MurmurError {
  return new MurmurError({
    code: 'CHANNEL_BROKEN',
    message: `The stream to peer ${peer} ${how}`,
    details: { peer },
    cause,
  })
}

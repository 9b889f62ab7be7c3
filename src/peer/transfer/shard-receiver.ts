import { copyBytes } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout, Shard } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { settledDeadline, withDeadline } from '../../core/time/deadline.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import { hashLong, type LongVector, readRange, writeRange } from '../../core/vectors/long-vector.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import {
  ANSWER_TIMEOUT,
  blockDigests,
  blocksOf,
  type Manifest,
  preparingMs,
  shardDigest,
  stateMessages,
} from './state-protocol.ts'

export interface ReceiverComponents {
  clock: Clock
  layout: ParameterLayout
  run: string
  into: LongVector
  /** The hashes of the shards that are whole in `into`. */
  hashes: Map<Shard, string>
  onBytes(): void
}

interface PartialShard {
  shard: Shard
  peer: PeerId
  snapshot: number | undefined
  sha256: string
  /** The number of bytes up to which the buffer has the source's values. */
  bytes: number
}

export const offerOf = (manifest: Manifest | undefined, shard: Shard): Manifest['shards'][number] | undefined =>
  manifest?.shards.find(({ name }) => name === shard.name)

/**
 * The joiner's end of `STATE_PROTOCOL`, for one stream at a time. A shard enters the vector only when it is verified.
 */
export class ShardReceiver {
  /** The shard that is being received, or was when its stream broke. */
  partial: PartialShard | undefined
  readonly #c: ReceiverComponents
  #buffer = new Float32Array()

  constructor(components: ReceiverComponents) {
    this.#c = components
  }

  /**
   * Asks a source for shards, and returns its manifest: the length and hash of each one that it offers.
   * @throws MurmurError `RUN_MISMATCH`, `VALUES_INVALID`, `TIMED_OUT`
   */
  async ask(channel: Channel, asked: Iterable<Shard>, signal: AbortSignal): Promise<Manifest | 'busy'> {
    const { run, layout, clock } = this.#c
    const within = <T>(ms: number, outer: AbortSignal, task: (inner: AbortSignal) => Promise<T>): Promise<T> =>
      withDeadline(clock, ms, `asking ${channel.peer}`, outer, task)
    const shards = Array.from(asked, shard => ({ name: shard.name, layout: shardDigest(layout, shard) }))
    const snapshot = this.partial?.peer === channel.peer ? this.partial.snapshot : undefined
    const answer = await within(ANSWER_TIMEOUT + preparingMs(layout.length), signal, async outer => {
      await stateMessages.send(channel, { type: 'ask', run, snapshot, shards }, outer)
      for (; ; await clock.turn()) {
        const next = await within(ANSWER_TIMEOUT, outer, inner =>
          stateMessages.receive(channel, ['preparing', 'manifest', 'refused'], inner),
        )
        if (next.type !== 'preparing') return next
      }
    })
    if (answer.type === 'manifest') return answer
    if (answer.reason === 'busy') return 'busy'
    throw new MurmurError({
      code: answer.reason === 'mismatch' ? 'RUN_MISMATCH' : 'VALUES_INVALID',
      message: `peer ${channel.peer} refused: ${answer.reason}`,
    })
  }

  /** Receives a shard of the manifest, verifies it and writes it into the vector. Only what differs is sent. */
  async take(channel: Channel, shard: Shard, manifest: Manifest, signal: AbortSignal): Promise<void> {
    const { clock, hashes, into } = this.#c
    const { length, sha256 } = offerOf(manifest, shard)!
    if (length !== shard.length) throw invalid(channel.peer, `${shard.length} values of ${shard.name}, got ${length}`)
    if (hashes.get(shard) === sha256) return await this.decline(channel, shard, signal)
    if (this.#buffer.length < length) this.#buffer = new Float32Array(length)
    const values = this.#buffer.subarray(0, length)
    const progress = progressClock(clock, () => channel.bytesReceived)
    await settledDeadline(progress, ANSWER_TIMEOUT, `${shard.name} of ${channel.peer}`, signal, inner =>
      this.#receive(channel, { shard, manifest, values }, inner),
    )
    this.partial = undefined
    if (!allFinite(values))
      throw new MurmurError({ code: 'VALUES_INVALID', message: `Peer ${channel.peer} sent NaN or infinity` })
    if ((await hashLong(values, clock)) !== sha256)
      throw invalid(channel.peer, `${shard.name} with the hash of its manifest, got another`)
    hashes.delete(shard)
    await writeRange(into, shard.offset, values)
    hashes.set(shard, sha256)
  }

  /** Asks for no values of a shard, because a source expects a `want` for each one. */
  decline(channel: Channel, { name, length }: Shard, signal: AbortSignal): Promise<void> {
    return withDeadline(this.#c.clock, ANSWER_TIMEOUT, `${name} of ${channel.peer}`, signal, inner =>
      stateMessages.send(channel, { type: 'want', shard: name, begin: length }, inner),
    )
  }

  async #receive(
    channel: Channel,
    { shard, manifest, values }: { shard: Shard; manifest: Manifest; values: Float32Array },
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, hashes, into, onBytes } = this.#c
    const { peer } = channel
    const { snapshot } = manifest
    const { sha256 } = offerOf(manifest, shard)!
    const last = this.partial
    const resumes = last?.shard === shard && last.peer === peer && last.sha256 === sha256
    const begin = resumes ? Math.floor(last.bytes / 4) : 0
    const partial = { shard, peer, snapshot, sha256, bytes: 4 * begin }
    this.partial = partial
    let ranges = [{ offset: begin, length: shard.length - begin }]
    if (begin === 0 && hashes.has(shard)) {
      await readRange(into, shard.offset, values)
      const holds = await blockDigests(values, 0, shard, clock)
      await stateMessages.send(channel, { type: 'want', shard: shard.name, holds }, signal)
      const { blocks } = await stateMessages.receive(channel, ['differs'], signal)
      ranges = blocksOf(shard).filter((_, i) => blocks[i])
    } else await stateMessages.send(channel, { type: 'want', shard: shard.name, begin }, signal)
    for (const { offset, length } of ranges) {
      partial.bytes = 4 * offset
      for await (const chunk of channel.receiveBulk(4 * length, signal)) {
        copyBytes(rawBytes(values), partial.bytes, chunk)
        partial.bytes += chunk.length
        onBytes()
      }
    }
  }
}

function invalid(peer: PeerId, problem: string): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected from peer ${peer} ${problem}` })
}

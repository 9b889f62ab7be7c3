import * as z from 'zod'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { logCounts } from '../../core/events/log-counts.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { SLOWEST_LINK } from '../../core/mesh/slowest-link.ts'
import { MAX_SHARDS, type ParameterLayout, type Shard } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import { hashLong, type LongSource } from '../../core/vectors/long-vector.ts'
import { float32 } from '../../exchange/compression/float32.ts'
import { messages } from '../../network/messages.ts'
import { ProtocolBytes } from '../../network/protocol-bytes.ts'
import type { Transport } from '../../network/transport.ts'

/** The milliseconds that may pass without a sign of progress. */
export const ANSWER_TIMEOUT = 30_000

/** Returns the milliseconds allowed for sending a shard of that many values. */
export function transferTimeout(values: number): number {
  return ANSWER_TIMEOUT + float32.encodedLength(values) / SLOWEST_LINK
}

/**
 * Returns the milliseconds to copy and hash so many values at 2 MB/s. This bounds the wait for a peer that only claims
 * to be at work.
 */
export const preparingMs = (values: number): number => Math.floor(values / 500)

const BLOCKS = { most: 64, shortest: 4096 }

/** Returns the ranges (blocks) in which two peers compare a shard, counted from its start. */
export function blocksOf({ length }: Shard): { offset: number; length: number }[] {
  const size = Math.max(BLOCKS.shortest, Math.ceil(length / BLOCKS.most))
  return Array.from({ length: Math.ceil(length / size) }, (_, i) => ({
    offset: i * size,
    length: Math.min(size, length - i * size),
  }))
}

/**
 * Returns a digest of each block of a shard. They are short, since the hash of the whole shard is checked in the end.
 * @param start the offset of the shard in `values`
 */
export async function blockDigests(values: LongSource, start: number, shard: Shard, clock: Clock): Promise<string[]> {
  const digests: string[] = []
  for (const { offset, length } of blocksOf(shard)) {
    digests.push((await hashLong(values, clock, { offset: start + offset, length })).slice(0, 16))
    await clock.turn()
  }
  return digests
}

/** The most peers whose tokens a manifest lists, so that it stays within the size of a message. */
export const MAX_COUNTS = 512

const sha256 = z.string().regex(/^[0-9a-f]{64}$/)
const shardName = z.string().max(256)

const snapshot = z.int().min(0).optional()

const ask = z.object({
  type: z.literal('ask'),
  run: z.string().max(128),
  snapshot,
  /** The wanted shards. The `layout` of each is its `shardDigest`. */
  shards: z.array(z.object({ name: shardName, layout: sha256 })).max(MAX_SHARDS),
})
const refused = z.object({ type: z.literal('refused'), reason: z.enum(['busy', 'mismatch', 'not-finite']) })
const manifest = z.object({
  type: z.literal('manifest'),
  snapshot,
  /** Local steps the source had finished, and tokens it had trained on, at the moment of the copy. */
  step: z.int().min(0),
  tokens: z.int().min(0),
  /** Tokens that the source and the peers that it knows of have trained on, those that left included. */
  counts: z.record(z.string().max(128), z.int().min(0)).optional(),
  /** The version of these values, where the sites share one model. */
  version: logCounts.optional(),
  /** Under all-reduce: the `Claim.checksum` of these values; null if a step was under way during the copy. */
  checksum: z.int().min(0).nullish(),
  shards: z.array(z.object({ name: shardName, length: z.int().min(0), sha256 })).max(MAX_SHARDS),
})
const want = z.object({
  type: z.literal('want'),
  shard: shardName,
  begin: z.int().min(0).optional(),
  holds: z.array(z.string().max(16)).max(BLOCKS.most).optional(),
})
const differs = z.object({ type: z.literal('differs'), blocks: z.array(z.boolean()).max(BLOCKS.most) })
const preparing = z.object({ type: z.literal('preparing') })

export type Manifest = z.infer<typeof manifest>
export type Want = z.infer<typeof want>
export type Refusal = z.infer<typeof refused>

/**
 * The messages by which a joiner gets parameters, as JSON. One stream, in this order (bulk in brackets):
 *
 *     joiner      ask                    want                       want ...
 *     source             manifest | refused         [float32 values]
 *
 * An `ask` names shards, and the manifest lists those that the source hosts with the same layout. A `want` names one of
 * them. The source retains the copy that the manifest describes until the stream ends, and a little longer if it
 * breaks. A joiner resumes by naming the manifest's `snapshot` in its next `ask`, and the number of values that it has
 * in its `want`. A stored copy of a shard never changes, and has no `snapshot`.
 *
 * A source says `preparing` until its copy is ready. A `want` may list the digests of the blocks that the joiner holds:
 * the source then answers `differs`, and sends those blocks alone.
 */
export const STATE_PROTOCOL = declareProtocol({
  id: '/murmuration/state/4.0.0',
  schemas: { message: z.discriminatedUnion('type', [ask, refused, preparing, manifest, want, differs]) },
  deadlineMs: ANSWER_TIMEOUT,
  discloses: 'model',
  audit: { sender: 'responder', content: 'parameters' },
  inSecureRun: 'allowed',
})

export const stateMessages = messages(STATE_PROTOCOL.schemas.message)

/**
 * Identifies what each value of a shard means, wherever the shard lies in a peer's vector: SHA-256 of its tensors' names and
 * shapes in order, hexadecimal.
 */
export function shardDigest({ tensors }: ParameterLayout, { name }: Shard): string {
  const own = tensors.filter(({ shard }) => shard === name).map(tensor => [tensor.name, tensor.shape])
  return sha256Of(JSON.stringify(own))
}

/**
 * Prepares a deadline for a download that may take several streams.
 * @returns the transport to download with, and a clock that counts only the time in which its streams receive nothing
 */
export function downloadProgress(link: { transport: Transport; clock: Clock }): {
  transport: Transport
  progress: Pick<Clock, 'sleep'>
} {
  const bytes = new ProtocolBytes()
  const received = (): number =>
    bytes
      .totals()
      .values()
      .reduce((sum, each) => sum + each.bytesReceived, 0)
  return { transport: bytes.watch(link.transport), progress: progressClock(link.clock, received) }
}

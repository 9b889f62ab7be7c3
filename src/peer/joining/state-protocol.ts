import * as z from 'zod'
import { MAX_SHARDS, type ParameterLayout, type Shard } from '../../core/layout.ts'
import { modelVersion } from '../../core/model-version.ts'
import { sha256Of } from '../../core/sha256.ts'
import { SLOWEST_LINK } from '../../core/slowest-link.ts'
import { float32 } from '../../exchange/compression/float32.ts'
import { messages } from '../../network/messages.ts'

/**
 * The messages by which a joiner gets parameters, as JSON. One stream, in this order (bulk in brackets):
 *
 *     joiner      ask                    want                       want ...
 *     source             manifest | refused         [float32 values]
 *
 * An `ask` names shards, and the manifest lists those that the source hosts with the same layout. A `want` names one of
 * them. The source keeps the copy that the manifest describes until the stream ends, and a little longer if it breaks. A joiner resumes
 * by naming the manifest's `snapshot` in its next `ask`, and the number of values that it has in its `want`. Earlier releases name no snapshot.
 */
export const STATE_PROTOCOL = '/murmuration/state/2.0.0'

/** Milliseconds for an answer. Making a manifest waits for a step boundary and hashes all parameters. */
export const ANSWER_TIMEOUT = 30_000

/** Milliseconds for a shard of that many values. */
export function transferTimeout(values: number): number {
  return ANSWER_TIMEOUT + float32.encodedLength(values) / SLOWEST_LINK
}

/** Peers whose tokens a manifest lists, so that it stays within the size of a message. */
export const MAX_COUNTS = 512

const sha256 = z.string().regex(/^[0-9a-f]{64}$/)
const shardName = z.string().max(256)

const snapshot = z.int().min(0).optional()

const ask = z.object({
  type: z.literal('ask'),
  run: z.string().max(128),
  snapshot,
  /** `layout` is the `shardDigest`. */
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
  /** Where the sites share a model: the version that these values are. */
  version: modelVersion.optional(),
  shards: z.array(z.object({ name: shardName, length: z.int().min(0), sha256 })).max(MAX_SHARDS),
})
const want = z.object({ type: z.literal('want'), shard: shardName, begin: z.int().min(0).optional() })

export type Manifest = z.infer<typeof manifest>
export type Refusal = z.infer<typeof refused>

export const stateMessages = messages(z.discriminatedUnion('type', [ask, refused, manifest, want]))

/**
 * Identifies what each value of a shard means, wherever the shard lies in a peer's vector: SHA-256 of its tensors' names and
 * shapes in order, hexadecimal.
 */
export function shardDigest({ tensors }: ParameterLayout, { name }: Shard): string {
  const own = tensors.filter(({ shard }) => shard === name).map(tensor => [tensor.name, tensor.shape])
  return sha256Of(JSON.stringify(own))
}

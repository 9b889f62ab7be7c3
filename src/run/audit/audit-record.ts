import * as z from 'zod'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { guaranteeSchema } from '../records/report-schema.ts'

/**
 * The `previous` of a log's first line. Each line of audit.jsonl is JSON that begins with the SHA-256 of the line
 * before, without its newline. Changing, removing or moving a line therefore changes what all later ones must begin
 * with.
 */
export const FIRST = '0'.repeat(64)

/** The most entries that one record lists; further ones are only counted. */
export const MOST_LISTED = 64

const sha256 = z.string().regex(/^[0-9a-f]{64}$/)
const count = z.int().min(0)
const name = z.string().max(256)
const counted = <T extends z.ZodType>(item: T) => ({ listed: z.array(item).max(MOST_LISTED), unlisted: count })

/** What a peer did with another in the time since the record before. */
const exchanges = z.strictObject({
  partner: name,
  shard: name,
  count,
  /** The sum of the exchanges' weights, each in [0, 1]. */
  weight: z.number().min(0),
})

const change = z.strictObject({ change: z.enum(['joined', 'left', 'lost']), peer: name })

/** The requests of another peer that this one's model answered, without their text. */
const answers = z.strictObject({
  partner: name,
  model: name,
  count,
  /** The number of tokens in the prompts, and in the answers. */
  asked: count,
  answered: count,
})

/** The `content` of transfers to the hosts of other stages or slices. A host that got them only through other hosts has a count of 0. */
export const ACTIVATIONS = 'activations'

/** What another member received from this peer, outside of exchanges. */
const transfers = z.strictObject({ partner: name, address: name, content: name, count, bytes: count })

const content = z.discriminatedUnion('type', [
  /** A peer begins to work on a run. Its configuration is run.yaml, whose hash is the run's id. A file that follows a full one names the head that it `continues`. */
  z.strictObject({ type: z.literal('session'), peer: name, run: name, continues: sha256.optional() }),
  z.strictObject({ type: z.literal('membership'), ...counted(change) }),
  z.strictObject({ type: z.literal('exchanges'), ...counted(exchanges) }),
  z.strictObject({ type: z.literal('answers'), ...counted(answers) }),
  z.strictObject({ type: z.literal('transfers'), ...counted(transfers) }),
  /**
   * Whether the peer's updates are `masked` by secure aggregation, and what it has spent of differential privacy. A
   * session without this record had neither.
   */
  z.strictObject({ type: z.literal('protection'), masked: z.boolean(), privacy: guaranteeSchema.nullable() }),
  /** A checkpoint, and the hash of all that is in it. */
  z.strictObject({ type: z.literal('parameters'), step: count, file: name, sha256 }),
  /** The peer's signature of `previous`, and so of all lines before this one. */
  z.strictObject({ type: z.literal('signature'), peer: name, signature: z.base64() }),
])

export const auditRecord = z.object({ previous: sha256, time: z.number() }).and(content)

export type AuditContent = z.infer<typeof content>
export type Protection = Omit<Extract<AuditContent, { type: 'protection' }>, 'type'>
export type AuditRecord = z.infer<typeof auditRecord>

/** Returns the path to which a full log is moved, replacing the one that was moved there before. */
export const rotatedPath = (path: string): string => path.replace(/(\.jsonl)?$/, '.1$1')

export const hashOf = (line: string): string => sha256Of(line)

/** Returns the bytes that a peer signs: the hash with a prefix, so that the signature proves nothing else. */
export const signedBytes = (previous: string): Uint8Array => new TextEncoder().encode(`murmur audit ${previous}`)

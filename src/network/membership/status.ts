import * as z from 'zod'
import { accountSchema } from '../../core/events/account.ts'
import { PEER_NAME } from '../../core/mesh/peer-name.ts'
import { declareTopic } from '../../core/mesh/protocols.ts'
import { MAX_SHARDS } from '../../core/model/layout.ts'

/** Version of the status, which every peer publishes at each heartbeat. */
export const STATUS_VERSION = 3

/** Longest status on the wire, in bytes. */
export const MAX_STATUS_BYTES = 16 * 1024

export const MAX_STATUS_ADDRESSES = 8

/** Longest id of an exchange, a partner or a shard, in characters. */
export const MAX_NAME = 128

/** The largest number of exchanges, and of groups of calls, in one status. */
export const MAX_REPORTED_EXCHANGES = 8

export const MAX_INTERVAL_MS = 200_000

const count = z.int().nonnegative()

/** A text without control and format characters, because it is shown to people. */
const text = (longest: number) =>
  z
    .string()
    .max(longest)
    .regex(/^\P{C}*$/u)

/** An exchange that the peer initiated, for observers. */
const ReportedExchange = z.strictObject({
  id: text(MAX_NAME),
  partner: text(MAX_NAME),
  shard: text(MAX_NAME),
  /** The outcome: `ok`, or why the exchange failed. */
  outcome: text(32),
  /** Milliseconds between the exchange's end and this status. */
  ago: z.number().nonnegative(),
  /** Milliseconds that the exchange took. */
  ms: z.number().nonnegative(),
  bytesSent: count,
  bytesReceived: count,
  /** The exchange's staleness, in local steps. */
  staleness: z.number().nonnegative(),
  /** Root mean square difference of the shard's parameters; null if it was not measured. */
  distance: z.number().nonnegative().nullable(),
  path: z.enum(['direct', 'relayed']).optional(),
})

export type ReportedExchange = z.infer<typeof ReportedExchange>

/** Micro-batches that the peer sent to the next stage of the model in about a second, for observers. */
const ReportedCalls = z.strictObject({
  partner: text(MAX_NAME),
  shard: text(MAX_NAME),
  /** Milliseconds between the last of these calls and this status. */
  ago: z.number().nonnegative(),
  /** The number of calls that succeeded. `ms` is their mean duration. */
  ok: z.int().min(0).max(1024),
  ms: z.number().nonnegative(),
  failed: count,
  bytesSent: count,
  bytesReceived: count,
})

export type ReportedCalls = z.infer<typeof ReportedCalls>

const Status = z.strictObject({
  version: z.literal(STATUS_VERSION),
  /** A number that rises with each status of one session of the peer. */
  sequence: count,
  /** When this session began, in milliseconds since the Unix epoch. */
  startedAt: z.number().nonnegative(),
  /** What people call the peer. Several peers may have the same name. */
  name: z.string().regex(PEER_NAME).optional(),
  state: z.enum(['joining', 'training', 'paused', 'lingering', 'serving', 'leaving']),
  /** The names of the shards that the peer hosts. */
  shards: z.array(text(64).min(1)).max(MAX_SHARDS),
  /** Local steps finished. */
  step: count,
  /** The tokens that the peer has trained on. */
  tokens: count,
  /** Recent training loss in nats per token; null before the first step. */
  loss: z.number().nullable(),
  /** The median staleness of the peer's recent exchanges, in local steps. */
  staleness: z.number().nonnegative(),
  tokensPerSecond: z.number().nonnegative(),
  /** The peer's account of its training; absent before its first step. */
  account: accountSchema.optional().catch(undefined),
  /** The backend that runs the peer's training steps, such as `onnx-cpu`. */
  backend: text(64),
  /** Where the peer is, in its user's words. Peers of one region reach each other better than the rest. */
  region: z
    .string()
    .regex(/^[\p{L}\p{N}._-]{1,64}$/u)
    .optional(),
  /** Present if the peer is a page in a browser. */
  isVolunteer: z.literal(true).optional(),
  /** The newest exchanges that the peer initiated since its last status. */
  exchanges: z.array(ReportedExchange).max(MAX_REPORTED_EXCHANGES).optional(),
  /** The peer's newest calls since its last status. Set only in a run whose model is cut into stages. */
  calls: z.array(ReportedCalls).max(MAX_REPORTED_EXCHANGES).optional(),
  /** The addresses at which the peer can be dialled. */
  addresses: z.array(text(256)).max(MAX_STATUS_ADDRESSES),
  /** Milliseconds until the peer's next heartbeat. Absent in a run whose interval is fixed. */
  intervalMs: z.int().min(1).max(MAX_INTERVAL_MS).optional(),
  /** The number of peers that this peer's `--wait-for` asks for, or 1. Set only while it waits for the run to begin. */
  quorum: z.number().min(1).optional(),
  /** A member that the peer cannot reach, and the `sequence` of that member's last status. Set only in a large swarm. */
  suspect: z.strictObject({ peer: text(MAX_NAME), sequence: count }).optional(),
})

export const STATUS_TOPIC = declareTopic({
  name: 'status',
  schemas: { status: Status },
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

export type Status = z.infer<typeof Status>

/** Milliseconds of silence after this status by which its peer is lost: one heartbeat may go missing. */
export function allowedSilence({ intervalMs = 0 }: Pick<Status, 'intervalMs'>, timeoutMs: number): number {
  return Math.max(timeoutMs, 2.5 * intervalMs)
}

/** Whether a peer's parameters are the swarm's current ones. */
export const isEstablished = ({ state }: Pick<Status, 'state'>): boolean =>
  state !== 'joining' && state !== 'paused' && state !== 'serving'

export type StatusFault = 'too-long' | 'not-json' | 'version' | 'schema'

export function encodeStatus(status: Status): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(status))
}

/**
 * The results of `decodeStatus`. In one process a thousand peers receive the same bytes, which are thus decoded once.
 */
const decoded = new WeakMap<Uint8Array, Readonly<Status> | StatusFault>()

/** Reads untrusted input: a status, or the reason why it is none. The bytes must not change afterwards. */
export function decodeStatus(data: Uint8Array): Readonly<Status> | StatusFault {
  const known = decoded.get(data)
  if (known) return known
  const status = decode(data)
  decoded.set(data, status)
  return status
}

function decode(data: Uint8Array): Status | StatusFault {
  if (data.byteLength > MAX_STATUS_BYTES) return 'too-long'
  let value: unknown
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(data))
  } catch {
    return 'not-json'
  }
  const parsed = Status.safeParse(value)
  if (parsed.success) return parsed.data
  const version = typeof value === 'object' && value !== null && 'version' in value ? value.version : undefined
  return Number.isInteger(version) && version !== STATUS_VERSION ? 'version' : 'schema'
}

export function sameItems(a: readonly string[], b: readonly string[]): boolean {
  return a === b || (a.length === b.length && a.every((item, i) => item === b[i]))
}

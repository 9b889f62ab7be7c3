import * as z from 'zod'
import { MAX_SHARDS } from '../../core/layout.ts'
import { PEER_NAME } from '../../core/peer-name.ts'
import { declareTopic } from '../../core/protocols.ts'
import type { NetworkPath } from '../transport.ts'

/** Version of the status, which every peer publishes at each heartbeat. */
export const STATUS_VERSION = 1

/** Longest status on the wire, in bytes. */
export const MAX_STATUS_BYTES = 16 * 1024

export const MAX_STATUS_ADDRESSES = 8

/** Longest id of an exchange, a partner or a shard, in characters. */
export const MAX_NAME = 128

/** Exchanges, and groups of calls, in one status, at most. */
export const MAX_REPORTED_EXCHANGES = 8

const count = z.int().nonnegative()

/** Without control and format characters: it is shown to people. */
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
  /** `ok`, or why it failed. */
  outcome: text(32),
  /** Milliseconds between its end and this status. */
  ago: z.number().nonnegative(),
  /** Milliseconds it took. */
  ms: z.number().nonnegative(),
  bytesSent: count,
  bytesReceived: count,
  /** Local steps. */
  staleness: z.number().nonnegative(),
  /** Root mean square difference of the shard's parameters; null if it was not measured. */
  distance: z.number().nonnegative().nullable(),
})

export type ReportedExchange = z.infer<typeof ReportedExchange>

/** The path of a reported exchange travels as a suffix of its id, because released peers reject a status with a new field. */
export const idWithPath = (id: string, path: NetworkPath | undefined): string => (path ? `${id}@${path}` : id)

export function splitPath(id: string): { id: string; path?: NetworkPath } {
  const path = (['direct', 'relayed'] as const).find(each => id.endsWith(`@${each}`))
  return path ? { id: id.slice(0, -path.length - 1), path } : { id }
}

/** Micro-batches that the peer sent to the next stage of the model in about a second, for observers. */
const ReportedCalls = z.strictObject({
  partner: text(MAX_NAME),
  shard: text(MAX_NAME),
  /** Milliseconds since the last one. */
  ago: z.number().nonnegative(),
  /** Calls that succeeded, and how many milliseconds one took in the mean. */
  ok: z.int().min(0).max(1024),
  ms: z.number().nonnegative(),
  failed: count,
  bytesSent: count,
  bytesReceived: count,
})

export type ReportedCalls = z.infer<typeof ReportedCalls>

const Status = z.strictObject({
  version: z.literal(STATUS_VERSION),
  /** Rises with each status of one life of the peer. */
  sequence: count,
  /** When this life began, milliseconds since the Unix epoch. */
  startedAt: z.number().nonnegative(),
  /** What people call it. Several peers may have the same. */
  name: z.string().regex(PEER_NAME).optional(),
  state: z.enum(['joining', 'training', 'lingering', 'serving', 'leaving']),
  /** Names of the shards it hosts. */
  shards: z.array(text(64).min(1)).max(MAX_SHARDS),
  /** Local steps finished. */
  step: count,
  /** Tokens it trained on. */
  tokens: count,
  /** Recent training loss in nats per token; null before the first step. */
  loss: z.number().nullable(),
  /** Median staleness of its recent exchanges, in local steps. */
  staleness: z.number().nonnegative(),
  tokensPerSecond: z.number().nonnegative(),
  /** What runs its training steps, such as `onnx-cpu`. */
  backend: text(64),
  /** Where it is, in its user's words: peers of one region reach each other better than the rest. */
  region: z
    .string()
    .regex(/^[\p{L}\p{N}._-]{1,64}$/u)
    .optional(),
  /** The newest exchanges that it initiated since its last status. */
  exchanges: z.array(ReportedExchange).max(MAX_REPORTED_EXCHANGES).optional(),
  /** The newest since its last status. Only in a run whose model is cut into stages: older versions know neither. */
  calls: z.array(ReportedCalls).max(MAX_REPORTED_EXCHANGES).optional(),
  /** Where it can be dialled. */
  addresses: z.array(text(256)).max(MAX_STATUS_ADDRESSES),
})

export const STATUS_TOPIC = declareTopic({
  name: 'status',
  schemas: { status: Status },
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

type WireStatus = z.infer<typeof Status>

export type Status = Omit<WireStatus, 'state'> & {
  state: WireStatus['state'] | 'paused'
  /** Milliseconds until its next heartbeat. Absent if its interval is fixed, and then it expects the same of all others. */
  intervalMs?: number
  /** While it waits for the run to begin: the peers that its own `--wait-for` asks for, or 1. */
  quorum?: number | undefined
  /** In a large swarm: a member that it cannot reach, and the `sequence` of that member's last status. */
  suspect?: { peer: string; sequence: number } | undefined
}

export const MAX_INTERVAL_MS = 200_000

/** Milliseconds of silence after this status by which its peer is lost: one heartbeat may go missing. */
export function allowedSilence({ intervalMs = 0 }: Pick<Status, 'intervalMs'>, timeoutMs: number): number {
  return Math.max(timeoutMs, 2.5 * intervalMs)
}

/** These travel as last addresses, which released peers skip because they cannot parse them. */
const INTERVAL = /^\/interval\/(\d+)$/
const SUSPECT = /^\/suspect\/(\d{1,15})\/(.+)$/
const QUORUM = /^\/quorum\/(\d{1,6})$/

/** Released peers reject a new state. So `paused` travels as `joining`, which they do not average with, and this suffix of the backend. */
const PAUSED = ' (paused)'

function toWire({ intervalMs, quorum, suspect, ...status }: Status): Status {
  const extras = [
    suspect ? `/suspect/${suspect.sequence}/${suspect.peer}` : [],
    quorum ? `/quorum/${quorum}` : [],
    intervalMs ? `/interval/${intervalMs}` : [],
  ].flat()
  if (extras.length > 0)
    status.addresses = [...status.addresses.slice(0, MAX_STATUS_ADDRESSES - extras.length), ...extras]
  return status.state === 'paused' ? { ...status, state: 'joining', backend: status.backend + PAUSED } : status
}

function fromWire(wire: WireStatus): Status {
  const intervalMs = Math.min(MAX_INTERVAL_MS, Number(INTERVAL.exec(wire.addresses.at(-1) ?? '')?.[1]))
  let status: Status = intervalMs ? { ...wire, intervalMs, addresses: wire.addresses.slice(0, -1) } : wire
  const quorum = Number(QUORUM.exec(status.addresses.at(-1) ?? '')?.[1])
  if (quorum) status = { ...status, quorum, addresses: status.addresses.slice(0, -1) }
  const [, sequence, peer] = SUSPECT.exec(status.addresses.at(-1) ?? '') ?? []
  if (peer)
    status = { ...status, suspect: { peer, sequence: Number(sequence) }, addresses: status.addresses.slice(0, -1) }
  if (status.state !== 'joining' || !status.backend.endsWith(PAUSED)) return status
  return { ...status, state: 'paused', backend: status.backend.slice(0, -PAUSED.length) }
}

/** Whether a peer's parameters are the swarm's current ones. */
export const isEstablished = ({ state }: Pick<Status, 'state'>): boolean =>
  state !== 'joining' && state !== 'paused' && state !== 'serving'

export type StatusFault = 'too-long' | 'not-json' | 'version' | 'schema'

export function encodeStatus(status: Status): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(toWire(status)))
}

/** In one process a thousand peers receive the same bytes: they are decoded once, and garbage-collected with the result. */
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
  if (parsed.success) return fromWire(parsed.data)
  const version = typeof value === 'object' && value !== null && 'version' in value ? value.version : undefined
  return Number.isInteger(version) && version !== STATUS_VERSION ? 'version' : 'schema'
}

export function sameItems(a: readonly string[], b: readonly string[]): boolean {
  return a === b || (a.length === b.length && a.every((item, i) => item === b[i]))
}

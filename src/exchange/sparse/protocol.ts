import * as z from 'zod'
import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import { countsByLog, logCounts, shortHash } from '../../core/events/log-counts.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { burstMs, progressClock } from '../../core/time/progress-clock.ts'
import { sendMessage } from '../../network/messages.ts'
import { inTime, longRequest } from '../../network/request.ts'
import { type Channel, type PeerId, receiveBytes } from '../../network/transport.ts'
import type { SparseComponents } from './shared-sum.ts'
import { mostBytes } from './update.ts'
import type { SignedUpdate } from './update-store.ts'

/** Milliseconds without progress after which a stream is given up. */
export const SILENCE_MS = 30_000

/** The byte with which a receiver confirms an update. */
export const TAKEN = 1

/** The most sites that holdings name as slow. */
export const MOST_SLOW = 32

const count = z.int().min(0)
const run = z.string().max(128)
const session = z.string().max(64)

export const requestSchema = z.discriminatedUnion('type', [
  // `published` is the number of updates that the author's log has by now.
  z.object({ type: z.literal('feed'), run, base: shortHash, session, published: count.optional() }),
  // `session` is that of the asking site's own log, and `stream` names this stream in both sites' records.
  z.object({ type: z.literal('merged'), run, base: shortHash, counts: countsByLog, session, stream: session }),
  z.object({ type: z.literal('holdings'), run }),
  z.object({ type: z.literal('fill'), run, log: shortHash, from: count }),
  z.object({ type: z.literal('rounded'), run }),
  z.object({ type: z.literal('repair'), run }),
])

/**
 * The answer to `feed`: the number of the first update that the receiver lacks, and whether it takes merged updates
 * instead of feeds.
 */
export const positionSchema = z.object({ from: count, takesMerged: z.boolean().optional() })

/** Each answer to `merged`: the counts that have risen, and whether a merged update follows. */
export const mergedSchema = z.object({ counts: countsByLog, hasUpdate: z.boolean().optional() })

/** The answer to `fill`: the log's author and session, and how many updates follow. */
export const rangeSchema = z.object({ author: z.string().max(128), session, count })

/** What a site holds of the shared model: its version, and the stored updates that it can pass on. */
export const holdingsSchema = logCounts.extend({
  /** How many of each log's last updates the site can send. */
  kept: countsByLog,
  step: count,
  /** The sites whose links hold this site's updates back. */
  slow: z.array(z.string().max(128)).max(MOST_SLOW).optional(),
  /** Whether the site has reached the end of the run, and takes no new updates from their authors. */
  isClosed: z.boolean(),
  /** The digest of the site's final model, once it has all updates that the others hold. */
  digest: shortHash.optional(),
})

/**
 * A stream begins with one of six requests (bulk in brackets):
 *
 *     feed      ->  position, then for each [update] of the author a byte: TAKEN, or not
 *     merged    ->  again and again: counts and an [update], which a byte confirms
 *     holdings  ->  holdings
 *     fill      ->  range, [updates]
 *     rounded   ->  the model's version, [its values in 8 bits], which a byte confirms
 *     repair, [digests of pieces]  ->  [a byte a piece: whether it differs], [those pieces], which a byte confirms
 */
export const SPARSE_PROTOCOL = declareProtocol({
  id: '/murmuration/sparse/5.0.0',
  schemas: {
    request: requestSchema,
    position: positionSchema,
    range: rangeSchema,
    merged: mergedSchema,
    holdings: holdingsSchema,
  },
  deadlineMs: SILENCE_MS,
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'refused',
  isEssential: true,
})

export type Holdings = z.output<typeof holdingsSchema>
export type Request<Type = string> = Extract<z.output<typeof requestSchema>, { type: Type }>

/**
 * Returns the bytes that an author signs. They tie an update to its run, its starting model and its place in the log.
 */
export const signedBytes = (
  run: string,
  base: string,
  { log, number, body }: Omit<SignedUpdate, 'signature'>,
): Uint8Array =>
  new TextEncoder().encode(JSON.stringify([SPARSE_PROTOCOL.id, run, base, log.id, number, sha256Of(body)]))

/** Opens a stream with a request, and closes it after `talk`. */
export function ask<T>(
  { transport, clock, ranges }: SparseComponents,
  peer: PeerId,
  message: Request,
  signal: AbortSignal,
  talk: (channel: Channel) => Promise<T>,
): Promise<T> {
  const expectedBytes = message.type === 'holdings' ? 0 : ranges[0]!.length
  return longRequest({ transport, clock }, SPARSE_PROTOCOL, { peer, expectedBytes }, signal, async channel => {
    await whileMoving({ clock }, channel, signal, inner => sendMessage(channel, message, inner))
    return await talk(channel)
  })
}

/**
 * Runs a task, and times it out only once no bytes have moved on its stream for `SILENCE_MS`.
 * @param bulkBytes the size of a transfer over a slow link, whose progress buffers may hide for longer
 */
export function whileMoving<T>(
  { clock }: Pick<SparseComponents, 'clock'>,
  channel: Channel,
  signal: AbortSignal,
  task: (signal: AbortSignal) => Promise<T>,
  bulkBytes = 0,
): Promise<T> {
  const progress = progressClock(clock, () => channel.bytesSent + channel.bytesReceived)
  return inTime(
    progress,
    { ...SPARSE_PROTOCOL, deadlineMs: SILENCE_MS + burstMs(bulkBytes) },
    channel.peer,
    signal,
    task,
  )
}

const PREFIX_BYTES = 5
const WRITE_BYTES = 64 * 1024

/** Sends an update: the lengths of body and signature, then the signature and the body. */
export function sendUpdate(
  channel: Channel,
  { body, signature }: Pick<SignedUpdate, 'body' | 'signature'>,
  signal: AbortSignal,
): Promise<void> {
  const frame = new Uint8Array(PREFIX_BYTES + signature.length + body.length)
  new DataView(frame.buffer).setUint32(0, body.length, true)
  frame.set([signature.length, ...signature], PREFIX_BYTES - 1)
  frame.set(body, PREFIX_BYTES + signature.length)
  return sendBytes(channel, frame, signal).then(() => freeBytes(frame))
}

/**
 * Receives an update as `sendUpdate` frames it.
 * @throws MurmurError `MESSAGE_INVALID` if it is larger than any honest update
 */
export async function receiveUpdate(
  { ranges }: SparseComponents,
  channel: Channel,
  signal: AbortSignal,
): Promise<Pick<SignedUpdate, 'body' | 'signature'>> {
  const prefix = new DataView((await receiveBytes(channel, PREFIX_BYTES, signal)).buffer)
  const [bytes, signed] = [prefix.getUint32(0, true), prefix.getUint8(PREFIX_BYTES - 1)]
  if (ranges.every(range => bytes > mostBytes(range)))
    throw new MurmurError({
      code: 'MESSAGE_INVALID',
      message: `Peer ${channel.peer} announced an update of ${bytes} bytes`,
    })
  const both = await receiveBytes(channel, signed + bytes, signal)
  return { signature: both.subarray(0, signed), body: both.subarray(signed) }
}

export function sendBytes(channel: Channel, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
  // The chunks are copies, unless the channel makes its own, because it may hold on to them, or free them.
  function* copies(): Generator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += WRITE_BYTES)
      yield bytes[channel.copiesChunks ? 'subarray' : 'slice'](at, at + WRITE_BYTES)
  }
  return channel.sendBulk(copies(), signal)
}

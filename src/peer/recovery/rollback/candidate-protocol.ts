import * as z from 'zod'
import { MurmurError } from '../../../core/errors.ts'
import { logCounts } from '../../../core/events/log-counts.ts'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import { MOST_AUTHORS } from '../../../core/model/model-version.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { hashLong, type LongSource, type LongVector, pagesOf, writeRange } from '../../../core/vectors/long-vector.ts'
import { float32 } from '../../../exchange/compression/float32.ts'
import { receiveValues, sendValues } from '../../../exchange/compression/streaming.ts'
import { receiveMessage, sendMessage } from '../../../network/messages.ts'
import { type Channel, receiveBytes } from '../../../network/transport.ts'
import { measured, modelHash } from '../../../run/records/report-schema.ts'

// The protocol by which all sites score the same snapshot of the model, a candidate for the best one. The proposer
// opens one stream to each site, which carries in turn: an offer, the values that the site lacks, the site's score, and
// all sites' scores. For a split model no values are sent, and every host copies its own shards.

export const offerSchema = z.object({
  run: z.string().max(128),
  /** The hash of the parameters. A split candidate has none yet, so there it is only a name. */
  model: modelHash,
  rollbacks: z.int().min(0),
  /** Present if the proposer has finished, and offers its last model. */
  isLast: z.literal(true).optional(),
  /** Present if training is over, and the proposer offers the model that it has kept as its best. */
  kept: z.object({ step: z.int().min(0), isStart: z.literal(true).optional() }).optional(),
  /** `logs` identifies the model under `sparse`, and `generation` in a secure run. */
  logs: logCounts.optional(),
  generation: z.int().min(0).optional(),
})

export type Offer = z.output<typeof offerSchema>

/** The longest pause between two candidates that a site may ask for. */
export const MOST_PAUSE_MS = 6 * 3_600_000

const pauseMs = z.number().min(0).max(MOST_PAUSE_MS)

const siteScore = z.object({
  loss: measured,
  weight: z
    .number()
    .min(1)
    .max(2 ** 53),
  before: measured.optional(),
})

export const answerSchema = z.object({ score: siteScore.optional(), pauseMs })

export const resultSchema = z.object({
  /** All sites' scores. Absent if too few sites answered for the candidate to count. */
  scores: z
    .array(siteScore.extend({ peer: z.string().max(128) }))
    .max(MOST_AUTHORS)
    .optional(),
  pauseMs,
})

export type Answer = z.output<typeof answerSchema>
export type Result = z.output<typeof resultSchema>

/**
 * How much of the candidate a site has already. With `some`, a digest of each block follows. The proposer answers with
 * one byte for each block, which says whether it sends that block.
 */
const holdsSchema = z.object({ holds: z.enum(['all', 'some', 'nothing']) })

export const CANDIDATE_PROTOCOL = declareProtocol({
  id: '/murmuration/candidate/2.0.0',
  schemas: { offer: offerSchema, holds: holdsSchema, answer: answerSchema, result: resultSchema },
  deadlineMs: 15_000,
  discloses: 'model',
  audit: { sender: 'initiator', content: 'parameters' },
  inSecureRun: 'allowed', // the common mean, and its scores
})

const BLOCK = { values: 2 ** 16, digestBytes: 8 }

interface Link {
  channel: Channel
  clock: Clock
  layout: ParameterLayout
}

/**
 * Cuts the parameters into the blocks that are compared and sent. No block spans two tensors, since the tensors that
 * differ between sites are small: statistics, and the gains of norms.
 */
const blocksOf = ({ tensors, length }: ParameterLayout): { offset: number; length: number }[] =>
  tensors.flatMap(({ offset: start }, i) => {
    const end = tensors[i + 1]?.offset ?? length
    return Array.from({ length: Math.ceil((end - start) / BLOCK.values) }, (_, n) => {
      const offset = start + n * BLOCK.values
      return { offset, length: Math.min(BLOCK.values, end - offset) }
    })
  })

/** Returns a short digest of each block of the values, one after the other. */
export async function digestsOf({ layout, clock }: Omit<Link, 'channel'>, values: LongSource): Promise<Uint8Array> {
  let digests = ''
  for (const block of blocksOf(layout)) {
    digests += (await hashLong(values, clock, block)).slice(0, BLOCK.digestBytes)
    if (block.length === BLOCK.values) await clock.turn()
  }
  return new TextEncoder().encode(digests)
}

/**
 * Sends a site the blocks of the candidate that it lacks.
 * @param source the candidate. Its `affords` is asked whether the bytes that the site lacks may be sent.
 * @throws MurmurError `STATE_UNAVAILABLE` if they are too many
 */
export async function sendCandidate(
  { channel, clock, layout }: Link,
  source: { values: LongSource; digests(): Promise<Uint8Array>; affords(bytes: number): boolean },
  signal: AbortSignal,
): Promise<void> {
  const { holds } = await receiveMessage(channel, holdsSchema, signal)
  if (holds === 'all') return
  const blocks = blocksOf(layout)
  const differs = new Uint8Array(blocks.length).fill(Number(holds === 'nothing'))
  if (holds === 'some') {
    const theirs = await receiveBytes(channel, BLOCK.digestBytes * blocks.length, signal)
    for (const [i, byte] of (await source.digests()).entries())
      if (byte !== theirs[i]) differs[Math.floor(i / BLOCK.digestBytes)] = 1
  }
  const sent = blocks.filter((_, i) => differs[i])
  if (!source.affords(sent.reduce((sum, { length }) => sum + 4 * length, 0)))
    throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: `${channel.peer} lacks too much of the model` })
  await channel.sendBulk([differs], signal)
  for (const block of sent)
    for await (const [, page] of pagesOf(source.values, block)) await sendValues(channel, float32, page, clock, signal)
}

/**
 * Receives the blocks of the candidate that this site lacks, and writes them into `values`.
 * @throws MurmurError `MESSAGE_INVALID` unless the values then have the hash `model`
 */
export async function receiveCandidate(
  link: Link,
  { values, model, holds }: { values: LongVector; model: string } & z.output<typeof holdsSchema>,
  signal: AbortSignal,
): Promise<void> {
  const { channel, clock, layout } = link
  await sendMessage(channel, { holds }, signal)
  if (holds === 'all') return
  if (holds === 'some') await channel.sendBulk([await digestsOf(link, values)], signal)
  const blocks = blocksOf(layout)
  const differs = await receiveBytes(channel, blocks.length, signal)
  const buffer = new Float32Array(BLOCK.values)
  for (const { offset, length } of blocks.filter((_, i) => differs[i])) {
    await receiveValues(channel, float32, buffer.subarray(0, length), signal)
    await writeRange(values, offset, buffer.subarray(0, length))
  }
  if ((await hashLong(values, clock)) !== model)
    throw new MurmurError({ code: 'MESSAGE_INVALID', message: `${channel.peer} sent another model than it offered` })
}

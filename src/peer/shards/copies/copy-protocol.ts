import * as z from 'zod'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import { int8 } from '../../../exchange/compression/int8.ts'
import { signs } from '../../../exchange/compression/signs.ts'
import { refused } from '../../../exchange/exactly-once/offer.ts'
import { messages } from '../../../network/messages.ts'
import { subject } from './expert-subject.ts'

/**
 * The encoding of a whole copy, in a quarter of the bytes of float32. The error of a value is at most 1/254 of the
 * largest one in its block.
 */
export const copyEncoding = int8

export const changeEncoding = signs

/** The largest number of changes that are sent in place of a copy. More would take more bytes than a copy. */
export const MOST_CHANGES = 7

const version = z.object({
  /** A random id, which is new whenever a source begins to publish an expert. */
  series: z.uuid(),
  number: z.int().min(0),
})

export type Version = z.infer<typeof version>

const ask = z.object({
  type: z.literal('ask'),
  ...subject,
  /** The step of the values that the asker has already; -1 if it wants any. */
  after: z.int().min(-1),
})
const follow = z.object({ type: z.literal('follow'), ...subject, has: version.optional() })

/** The number of steps that the expert's trainer had finished when the values were made. */
const step = z.int().min(0)
/** A published version, and the number of the source's steps until the next one. */
const published = z.object({ version, wait: z.int().min(0) })

export type Published = z.infer<typeof published>

const copy = z.object({ type: z.literal('copy'), step, published: published.optional() })
const changes = z.object({ type: z.literal('changes'), step, published, count: z.int().min(0).max(MOST_CHANGES) })

/**
 * The messages by which a peer gets the values of an expert that others train. One stream, in this order (bulk in brackets):
 *
 *     asker       ask                                follow
 *     source           copy [values] | refused               copy [values] | changes [change]... | refused
 *
 * `ask` is for the newest values; a source without newer ones refuses as `too-stale`. `follow` is for the newest version that the source
 * has published (published-expert.ts), which takes a seventh of the bytes if the asker has the one before.
 */
export const COPY_PROTOCOL = declareProtocol({
  id: '/murmuration/copy/2.0.0',
  schemas: { message: z.discriminatedUnion('type', [ask, follow, copy, changes, refused]) },
  deadlineMs: 'adaptive',
  discloses: 'model',
  audit: { sender: 'responder', content: 'expert' },
  inSecureRun: 'refused',
})

export const copyMessages = messages(COPY_PROTOCOL.schemas.message)

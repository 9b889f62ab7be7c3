import * as z from 'zod'
import { declareTopic } from '../../core/mesh/protocols.ts'
import { parseJson } from '../../network/messages.ts'
import { MAX_PUBLISH_BYTES, type PeerId } from '../../network/transport.ts'
import { codecs } from '../compression/codecs.ts'
import { MOMENT_BYTES } from '../pairing/site-moments.ts'
import { siteHeader } from '../pairing/site-swap.ts'
import { PRECISIONS } from '../pairing/view.ts'

// A publication is a range of a peer's parameters, followed by their moments. It travels in fragments of equal size, each of which is
// the length of its head as two bytes, little-endian, the head as JSON, and its share of the publication's bytes.

const LENGTH_BYTES = 2

/** The largest head of a fragment, which has room for the bounds of `MOST_NEIGHBOURS`. */
const MAX_HEAD_BYTES = 4096

export const MOST_NEIGHBOURS = 32

/** The most bytes of a publication that fit into one published message. */
export const MAX_FRAGMENT_BYTES = MAX_PUBLISH_BYTES - MAX_HEAD_BYTES - LENGTH_BYTES

/** The highest sequence number. A peer that claims it only makes all later publications count as simultaneous. */
export const LAST_SEQUENCE = 2 ** 40

const header = siteHeader.omit({ bounds: true }).extend({
  shard: z.string().max(128),
  /** The index of the range's first value in the shard. */
  start: z.int().min(0),
  length: z.int().min(1),
  codec: z.enum(['int8', ...PRECISIONS]),
  /** A Lamport counter for each range. Neighbours' publications with the same number belong to one exchange. */
  sequence: z.int().min(1).max(LAST_SEQUENCE),
  /** When the values were read, in milliseconds on the publisher's clock. */
  readAt: z.number(),
  /** How many neighbours the publisher averages this range with. */
  degree: z.int().min(1).max(MOST_NEIGHBOURS),
  /** The publisher's bounds on each neighbour's moments, by `boundsKey`. */
  bounds: z.record(z.string().max(8), siteHeader.shape.bounds.unwrap()).optional(),
})

const head = z.object({
  /** Counts the publisher's publications. */
  id: z.int().min(0),
  index: z.int().min(0),
  /** The size of the whole publication. */
  bytes: z.int().min(1),
  /** Marks the last fragment of a window, after which the publisher waits for receipts. */
  wantsReceipt: z.literal(true).optional(),
  /** The publication's header, which only the first fragment has. */
  header: header.optional(),
})

const FRAGMENT_TOPIC = declareTopic({
  name: 'fragment',
  schemas: { head },
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'refused',
})

export type PublicationHeader = z.infer<typeof header>
type FragmentHead = z.infer<typeof head>

export interface Fragment extends FragmentHead {
  content: Uint8Array
}

export interface Publication {
  id: number
  header: PublicationHeader
  /** The coded values, and then the coded moments. */
  content: Uint8Array
}

/** The topic of one peer's fragments. Each peer has its own, so that only its neighbours get its shards. */
export const fragmentTopic = (run: string, publisher: PeerId): string => `${FRAGMENT_TOPIC.idIn(run)}/${publisher}`

/** The key of a neighbour in a header's `bounds`. The end of an id tells neighbours apart, and takes little room. */
export const boundsKey = (peer: PeerId): string => peer.slice(-8)

type Coded = Pick<PublicationHeader, 'codec' | 'length' | 'moments'>

export const valueBytes = ({ codec, length }: Coded): number => codecs[codec].encodedLength(length)

export const publicationBytes = (coded: Coded): number => valueBytes(coded) + MOMENT_BYTES[coded.moments] * coded.length

/** How a publication of so many bytes is cut. Only the last fragment may be shorter than `size`. */
export function cutOf(bytes: number, mostBytes: number): { count: number; size: number } {
  const size = Math.ceil(bytes / Math.ceil(bytes / mostBytes))
  return { count: Math.ceil(bytes / size), size }
}

export function encodeFragment({ content, ...fields }: Fragment): Uint8Array {
  const text = new TextEncoder().encode(JSON.stringify(fields))
  const data = new Uint8Array(LENGTH_BYTES + text.length + content.length)
  new DataView(data.buffer).setUint16(0, text.length, true)
  data.set(text, LENGTH_BYTES)
  data.set(content, LENGTH_BYTES + text.length)
  return data
}

/**
 * Parses and checks a fragment, which is untrusted input.
 * @param mostBytes the run's limit on the content of a fragment
 * @returns undefined if the fragment contradicts itself
 */
export function decodeFragment(data: Uint8Array, mostBytes: number): Fragment | undefined {
  if (data.length < LENGTH_BYTES) return undefined
  const end = LENGTH_BYTES + new DataView(data.buffer, data.byteOffset).getUint16(0, true)
  if (end > LENGTH_BYTES + MAX_HEAD_BYTES) return undefined
  const fields = head.safeParse(parseJson(data.subarray(LENGTH_BYTES, end))).data
  if (!fields) return undefined
  const [{ index, bytes, header }, content] = [fields, data.subarray(end)]
  const { count, size } = cutOf(bytes, mostBytes)
  if (index >= count || content.length !== Math.min(size, bytes - index * size)) return undefined
  const isDescribed = header ? index === 0 && publicationBytes(header) === bytes : index > 0
  return isDescribed ? { ...fields, content } : undefined
}

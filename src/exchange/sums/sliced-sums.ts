import { createHash, randomBytes } from 'node:crypto'
import * as z from 'zod'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { ROUND_PROTOCOL } from '../rounds/round-message.ts'
import { LinkMeter } from './link-meter.ts'
import { Masks, PUBLIC_KEY_BYTES } from './masks.ts'
import { cutIntoSlices, slicesFor } from './slices.ts'
import { addedWords, floatsOf, rawWords } from './words.ts'

/** The protocol of masked averaging rounds. It is separate, so that a secure run can refuse that of unmasked ones. */
export const SECURE_PROTOCOL = declareProtocol({
  id: '/murmuration/secure/4.0.0',
  schemas: ROUND_PROTOCOL.schemas,
  deadlineMs: 'adaptive',
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'allowed', // masked values and their sums
  isEssential: true,
})

/** The most words that the opening of a sum has. */
export const OPENING_WORDS = 64

const NONCE_BYTES = 16

/** Gives all digests equally many digits, so that random nonces do not change the times of a simulated run. */
const DIGEST_OFFSET = 2 ** 48

const bytesPerMs = z.number().min(0).max(1e12)
const link = z.object({ ownRate: bytesPerMs, weakestRate: bytesPerMs, wantsMeasuring: z.literal([0, 1]) })

/** The sums of one attempt at an averaging round. */
export interface OpenSums {
  /** The bytes of a vector that the group sums in a millisecond. */
  readonly rate: number
  /** A hash that is equal at members that have seen the same openings and sums. */
  digest(): number
  /**
   * Replaces `words` by the sum of all members', modulo 2^32. If it fails, an owner may still learn its slice: with masks, the values
   * must then enter no other sum, whose difference to this one would expose a site.
   */
  sum(words: Int32Array): Promise<void>
}

interface SlicedSumsInit {
  isMasked: boolean
  /** The number of words in the largest sum. */
  longest: number
}

/** Sums in which each member adds up one slice for all: two trips and less than two vectors of traffic, in a group of any size. */
export class SlicedSums {
  readonly #masks: Masks | undefined
  readonly #link: LinkMeter

  constructor(clock: Clock, { isMasked, longest }: SlicedSumsInit) {
    this.#masks = isMasked ? new Masks(clock) : undefined
    this.#link = new LinkMeter(clock, 4 * longest)
  }

  /**
   * Begins the sums of an averaging round. It waits until all members are ready, so that a site which fails between two
   * rounds costs nobody's values.
   * @param own what else all members should know of this one; `said` has it by member
   * @throws MurmurError `MESSAGE_INVALID`
   */
  async open<Schema extends z.ZodObject>(
    group: PeerGroup,
    schema: Schema,
    own: z.input<Schema>,
  ): Promise<OpenSums & { said: z.output<Schema>[] }> {
    const names = [...Object.keys(link.shape), ...Object.keys(schema.shape)]
    const fields: Record<string, unknown> = { ...own, ...this.#link.rates, wantsMeasuring: this.#link.isDue }
    const numbers = rawBytes(Float64Array.from(names, name => Number(fields[name])))
    const secrets = this.#masks ? [...randomBytes(NONCE_BYTES), ...this.#masks.publicKey] : []
    const openings = await swap(group, Uint8Array.of(...numbers, ...secrets))
    const links = openings.map((opening, rank) => parse(link, names, opening, group.members[rank]!))
    const said = openings.map((opening, rank) => parse(schema, names, opening, group.members[rank]!))
    const { shares, rate } = slicesFor(links)
    if (links.some(each => each.wantsMeasuring)) await this.#link.measure(group, rate)
    if (rate === 0) return await this.open(group, schema, own) // with the first rates

    // Masks follow from this. It holds the site's own nonce, so they never repeat, and all that it was told, so they cancel only if all were told the same.
    const transcript = createHash('sha256').update(Buffer.concat(openings))
    const digest = (): number => DIGEST_OFFSET + transcript.copy().digest().readUIntLE(0, 6)
    const self = group.members.indexOf(group.self)
    const sum = async (words: Int32Array): Promise<void> => {
      const context = transcript.update('sum').copy().digest()
      for (const [rank, opening] of openings.entries())
        if (rank !== self)
          await this.#masks?.add(words, opening.subarray(-PUBLIC_KEY_BYTES), context, rank > self ? 1 : -1)
      await sumSlices(group, cutIntoSlices(floatsOf(words), shares), digest())
      transcript.update(words)
    }
    return { said, rate, digest, sum }
  }
}

async function swap({ members, self, send, receive, all }: PeerGroup, own: Uint8Array): Promise<Uint8Array[]> {
  const openings = members.map(() => own.slice())
  const both = (peer: PeerId, theirs: Uint8Array): Promise<unknown>[] => [
    send(peer, 'opening', floatsOf(own), rawWords),
    receive(peer, 'opening', floatsOf(theirs), rawWords),
  ]
  await all(members.flatMap((peer, rank) => (peer === self ? [] : both(peer, openings[rank]!))))
  return openings
}

function parse<Schema extends z.ZodObject>(
  schema: Schema,
  names: readonly string[],
  opening: Uint8Array,
  peer: PeerId,
): z.output<Schema> {
  const numbers = new Float64Array(opening.buffer, 0, names.length)
  const { data } = schema.safeParse(Object.fromEntries(names.map((name, i) => [name, numbers[i]])))
  if (data) return data
  throw new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected the opening of a sum from peer ${peer}` })
}

/** Sums the slices by a reduce-scatter, and then an all-gather. */
async function sumSlices(group: PeerGroup, slices: readonly Float32Array[], digest: number): Promise<void> {
  const { members, self, send, receive, all } = group
  const own = slices[members.indexOf(self)]!
  const others = members.map((peer, rank) => ({ peer, slice: slices[rank]! })).filter(({ peer }) => peer !== self)
  const [owners, senders] = [others.filter(({ slice }) => slice.length > 0), own.length > 0 ? others : []]
  const add = async (peer: PeerId): Promise<void> => {
    const [theirs] = await receive(peer, 'slice', own, addedWords)
    if (theirs !== digest)
      throw new MurmurError({ code: 'MESSAGE_INVALID', message: `Peer ${peer} was told other things in this round` })
  }
  await all([
    ...owners.map(({ peer, slice }) => send(peer, 'slice', slice, rawWords, [digest])),
    ...senders.map(({ peer }) => add(peer)),
  ])
  await all([
    ...senders.map(({ peer }) => send(peer, 'sum', own, rawWords)),
    ...owners.map(({ peer, slice }) => receive(peer, 'sum', slice, rawWords)),
  ])
}

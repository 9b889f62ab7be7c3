import { bytesToHex, concatBytes, randomBytes } from '@noble/hashes/utils.js'
import { MurmurError } from '../../core/errors.ts'
import { addMask, commonSeed, PUBLIC_KEY_BYTES, publicKeyOf } from './masks.ts'
import { LEAST_MEMBERS } from './round-plan.ts'
import { recoverSecret, SECRET_BYTES, SHARE_BYTES, shareSecret } from './secret-sharing.ts'

/**
 * Members that must be left for a sum, and shares that reveal a secret. So many that a coordinator who tells members different things
 * cannot get both secrets of anyone: it would need this number twice, and each member reveals one of the two.
 */
export const thresholdOf = (members: number): number => Math.ceil(members / 2) + 1

/** Bits behind the point of the whole numbers that are added. */
const FRACTION = 20

export const RESOLUTION = 2 ** -FRACTION

/** Values must be below this, so that their sum has 32 bits. */
export const largestSummand = (members: number): number => 2 ** (31 - FRACTION) / members

/** A public key, and a share of each of two secrets. */
export const DEAL_BYTES = PUBLIC_KEY_BYTES + 2 * SHARE_BYTES

/**
 * One member of a secure sum (Bonawitz et al. 2017), with fresh secrets: what it says of its values is uniformly random by itself. It adds a
 * mask of its own, and one for each pair that cancels out against that of the other. When the values have come, the members reveal shares:
 * of the own masks of those who are there, of the keys of those who are not, and never both of one.
 */
export class SecureMember {
  readonly #rank: number
  readonly #size: number
  readonly #mask = randomBytes(SECRET_BYTES)
  readonly #key = randomBytes(SECRET_BYTES)
  /** From each member. */
  readonly #deals = new Map<number, Uint8Array>()
  #hasRevealed = false

  /** @throws MurmurError `TOPOLOGY_IMPOSSIBLE` */
  constructor(rank: number, size: number) {
    if (size < LEAST_MEMBERS) {
      const message = `A secure average needs a group of at least ${LEAST_MEMBERS} peers, got ${size}`
      throw new MurmurError({ code: 'TOPOLOGY_IMPOSSIBLE', message, details: { size } })
    }
    this.#rank = rank
    this.#size = size
  }

  /** What each member is to get, by rank. */
  deal(): Uint8Array[] {
    const threshold = thresholdOf(this.#size)
    const masks = shareSecret(this.#mask, this.#size, threshold)
    const keys = shareSecret(this.#key, this.#size, threshold)
    const own = publicKeyOf(this.#key)
    const deals = masks.map((mask, rank) => concatBytes(own, mask, keys[rank]!))
    this.take(this.#rank, deals[this.#rank]!)
    return deals
  }

  take(rank: number, deal: Uint8Array): void {
    this.#deals.set(rank, deal)
  }

  /** By rank, once all have dealt. */
  get publicKeys(): Uint8Array[] {
    return Array.from({ length: this.#size }, (_, rank) => this.#deals.get(rank)!.subarray(0, PUBLIC_KEY_BYTES))
  }

  /** @throws MurmurError `VALUES_INVALID` if the sum of such values may be too large */
  mask(values: Float32Array, into: Uint32Array): void {
    toWhole(values, into, this.#size)
    addMask(into, this.#mask, 1)
    for (const [other, key] of this.publicKeys.entries()) {
      if (other !== this.#rank) addMask(into, commonSeed(this.#key, key), other > this.#rank ? 1 : -1)
    }
  }

  /**
   * A share for each member: of its mask if its values have come, else of its key.
   * @throws MurmurError `MESSAGE_INVALID` the second time, or if too few are there
   */
  reveal(present: readonly boolean[]): Uint8Array[] {
    requireEnough(present, this.#size)
    if (this.#hasRevealed) throw invalid('one question for shares, got another')
    this.#hasRevealed = true
    return present.map((isThere, rank) => {
      const at = PUBLIC_KEY_BYTES + (isThere ? 0 : SHARE_BYTES)
      return this.#deals.get(rank)!.subarray(at, at + SHARE_BYTES)
    })
  }
}

/**
 * Turns the sum of what the members there have said into the mean of their values.
 * @param revealed by the rank of who revealed it, for `thresholdOf` members or more
 * @throws MurmurError `MESSAGE_INVALID`
 */
export function unmask(
  sum: Uint32Array,
  { present, publicKeys }: { present: readonly boolean[]; publicKeys: readonly Uint8Array[] },
  revealed: ReadonlyMap<number, readonly Uint8Array[]>,
  into: Float32Array,
): void {
  requireEnough(present, present.length)
  if (revealed.size < thresholdOf(present.length)) throw invalid(`shares of more members, got ${revealed.size}`)
  for (const [rank, isThere] of present.entries()) {
    const secret = recoverSecret(new Map(Array.from(revealed, ([from, shares]) => [from + 1, shares[rank]!])))
    if (isThere) addMask(sum, secret, -1)
    else removePairs(sum, { rank, secret, present, publicKeys })
  }
  const count = present.filter(Boolean).length
  for (let i = 0; i < into.length; i++) into[i] = (sum[i]! | 0) / 2 ** FRACTION / count
}

/** The masks that the others have added for a member that is not there to cancel them out. */
function removePairs(
  sum: Uint32Array,
  absent: { rank: number; secret: Uint8Array; present: readonly boolean[]; publicKeys: readonly Uint8Array[] },
): void {
  const { rank, secret, present, publicKeys } = absent
  if (bytesToHex(publicKeyOf(secret)) !== bytesToHex(publicKeys[rank]!)) throw invalid('shares of a key, got others')
  for (const [other, isThere] of present.entries()) {
    if (isThere) addMask(sum, commonSeed(secret, publicKeys[other]!), other > rank ? 1 : -1)
  }
}

function toWhole(values: Float32Array, into: Uint32Array, size: number): void {
  const most = largestSummand(size)
  for (let i = 0; i < values.length; i++) {
    const value = values[i]!
    if (!(Math.abs(value) < most)) {
      const message = `Expected values below ${most} for a secure sum of ${size} peers, got ${value}`
      throw new MurmurError({ code: 'VALUES_INVALID', message })
    }
    into[i] = Math.round(value * 2 ** FRACTION)
  }
}

function requireEnough(present: readonly boolean[], size: number): void {
  const count = present.filter(Boolean).length
  if (present.length === size && count >= thresholdOf(size)) return
  throw invalid(`values of at least ${thresholdOf(size)} of ${size} members, got ${count}`)
}

function invalid(what: string): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected in a secure sum ${what}` })
}

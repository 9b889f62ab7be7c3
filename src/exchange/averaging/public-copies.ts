import { addScaled } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import type { Allocate } from './synchronous.ts'

/**
 * Names the state of a peer's public copy by an averaging round, 0 being the beginning, and by the peer's session,
 * since a restarted peer begins anew.
 */
interface CopyVersion {
  incarnation: number
  round: number
}

interface Copy {
  values: Float32Array
  /** The version of the values; `NONE` until the base of the last difference has arrived. */
  version: CopyVersion
  /** The version that the copy has once the last difference is added. */
  next: CopyVersion
}

/** A version that no copy has, because every session begins after 1970. */
const NONE: CopyVersion = { incarnation: 0, round: 0 }

/**
 * The neighbours' public copies, as they have them themselves to the bit. Along with each difference, both sides of an
 * edge send which version of their own copy it is to be added to, and which one of the other's they have; so both know at once
 * whether the copy itself has to follow, and no third peer is involved.
 */
export class PublicCopies {
  readonly #allocate: Allocate
  readonly #copies = new Map<PeerId, Copy>()
  readonly #free: Float32Array[] = []

  constructor(allocate: Allocate) {
    this.#allocate = allocate
  }

  of(peer: PeerId): Float32Array {
    return this.#copyOf(peer).values
  }

  /** What is sent to a neighbour along with a difference. */
  notesFor(peer: PeerId, own: CopyVersion): number[] {
    const held = this.#copyOf(peer).version
    return [own.incarnation, own.round, held.incarnation, held.round]
  }

  /**
   * Adds a neighbour's difference to its copy.
   * @param notes what it sent along with the difference
   * @returns whether the copy is up to date now, else `complete` has to follow; and whether the neighbour lacks our own
   */
  advance(
    peer: PeerId,
    round: number,
    difference: Float32Array,
    notes: readonly number[],
    own: CopyVersion,
  ): { upToDate: boolean; lacks: boolean } {
    const [incarnation = 0, from = 0, theirs = 0, upTo = 0] = notes
    const copy = this.#copyOf(peer)
    const upToDate = equal(copy.version, { incarnation, round: from })
    if (upToDate) addScaled(copy.values, difference, 1)
    else copy.values.set(difference)
    copy.next = { incarnation, round }
    copy.version = upToDate ? copy.next : NONE
    return { upToDate, lacks: !equal({ incarnation: theirs, round: upTo }, own) }
  }

  /**
   * Completes a neighbour's copy with the values to which its last difference was to be added. Call it when `advance`
   * says that the copy is not up to date.
   */
  complete(peer: PeerId, base: Float32Array): void {
    const copy = this.#copyOf(peer)
    addScaled(copy.values, base, 1)
    copy.version = copy.next
  }

  /** Forgets the copies of all but these peers, and reuses their memory. */
  retain(peers: readonly PeerId[]): void {
    for (const [peer, copy] of this.#copies) {
      if (peers.includes(peer)) continue
      this.#copies.delete(peer)
      this.#free.push(copy.values)
    }
  }

  #copyOf(peer: PeerId): Copy {
    const known = this.#copies.get(peer)
    if (known) return known
    const copy: Copy = { values: this.#free.pop() ?? this.#allocate(), version: NONE, next: NONE }
    this.#copies.set(peer, copy)
    return copy
  }
}

function equal(a: CopyVersion, b: CopyVersion): boolean {
  return a.incarnation === b.incarnation && a.round === b.round
}

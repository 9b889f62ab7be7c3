import { cutOf, type Fragment, type Publication, type PublicationHeader } from './message.ts'

/**
 * The most publications of a neighbour that are assembled at once. The end of one may be overtaken by the next one, but
 * not by two.
 */
const MOST_INCOMPLETE = 2

interface Incomplete {
  header?: PublicationHeader | undefined
  content: Uint8Array
  arrived: Set<number>
}

/** Puts one neighbour's publications together. Gossipsub may deliver their fragments in any order, or lose some. */
export class Assembly {
  readonly #fragmentBytes: number
  readonly #onLost: (id: number, header: PublicationHeader | undefined) => void
  readonly #incomplete = new Map<number, Incomplete>()

  /** @param onLost is told of each publication that is given up */
  constructor(fragmentBytes: number, onLost: (id: number, header: PublicationHeader | undefined) => void) {
    this.#fragmentBytes = fragmentBytes
    this.#onLost = onLost
  }

  /** Copies a fragment, whose `bytes` the caller has bounded. @returns the publication that it completes, if it does */
  add({ id, index, bytes, header, content }: Fragment): Publication | undefined {
    const publication = this.#incomplete.get(id) ?? this.#begin(id, bytes)
    if (publication.content.length !== bytes) return undefined
    const { count, size } = cutOf(bytes, this.#fragmentBytes)
    publication.content.set(content, index * size)
    publication.header ??= header
    if (publication.arrived.add(index).size < count) return undefined
    this.#incomplete.delete(id)
    return { id, header: publication.header!, content: publication.content }
  }

  #begin(id: number, bytes: number): Incomplete {
    const [oldest] = this.#incomplete
    if (oldest && this.#incomplete.size === MOST_INCOMPLETE) {
      this.#incomplete.delete(oldest[0])
      this.#onLost(oldest[0], oldest[1].header)
    }
    const publication = { content: new Uint8Array(bytes), arrived: new Set<number>() }
    this.#incomplete.set(id, publication)
    return publication
  }
}

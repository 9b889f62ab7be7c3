import { startSha256 } from '../../core/bytes/sha256.ts'
import type { TensorSlot } from '../../core/model/layout.ts'
import { hashesOf, type LongSource, type RangeHash } from '../../core/vectors/long-vector.ts'

/**
 * Computes a checkpoint's SHA-256, which covers its header and then its values. From format 3 on, the header may cut
 * the parameters into pieces, each of which enters by its own SHA-256. A writer that knows those need not hash the
 * model again.
 */
export class CheckpointHash {
  readonly #whole = startSha256()
  #piece = startSha256()
  /** The number of bytes that each piece still lacks, the current one last. */
  readonly #left: number[]

  /** @param pieces the lengths of the pieces, in float32 values */
  constructor(header: Uint8Array, pieces: readonly number[] = []) {
    this.#whole.update(header)
    this.#left = pieces.map(length => 4 * length).reverse()
  }

  update(bytes: Uint8Array): void {
    let at = 0
    while (at < bytes.length && this.#left.length > 0) {
      const part = bytes.subarray(at, at + this.#left.at(-1)!)
      this.#piece.update(part)
      at += part.length
      this.#left[this.#left.length - 1]! -= part.length
      if (this.#left.at(-1) === 0) this.endPiece(this.#piece.hex())
    }
    this.#whole.update(bytes.subarray(at))
  }

  endPiece(sha256: string): void {
    this.#whole.update(sha256)
    this.#left.pop()
    this.#piece = startSha256()
  }

  hex(): string {
    return this.#whole.hex()
  }
}

/**
 * Returns the hashes that these parameters already carry, in order; undefined unless they cover exactly the bytes that
 * a file holds.
 */
export function knownPieces(tensors: readonly Partial<TensorSlot>[], parameters: LongSource): RangeHash[] | undefined {
  if (tensors.some(({ padding, scale }) => padding || scale)) return undefined
  const pieces = hashesOf(parameters)?.toSorted((a, b) => a.offset - b.offset) ?? []
  const areAdjacent = pieces.every(
    ({ offset, length }, i) => length > 0 && offset + length === (pieces[i + 1]?.offset ?? parameters.length),
  )
  return pieces[0]?.offset === 0 && areAdjacent ? pieces : undefined
}

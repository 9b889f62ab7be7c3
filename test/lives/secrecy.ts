import type { Sent } from '../support/tapped-transport.ts'
import type { Mark } from './marking-loop.ts'
import { MARKS } from './model.ts'

/** Of `isFresh` in an opening. */
const FRESH_AT = 32

/** Watches a secure run from outside, through all restarts, for breaches of docs/reference/secure-aggregation.md. */
export class Secrecy {
  readonly breaches: string[] = []
  readonly #pieces = new Set<string>()
  /** By site: whether it brings a gradient to its present round, and the round that its gradient has been in. */
  readonly #brings = new Map<string, boolean>()
  readonly #spentIn = new Map<string, number | undefined>()

  onSent(site: string, { header, bytes, to }: Sent): void {
    if (header?.part === 'opening')
      this.#brings.set(site, bytes.readDoubleLE(FRESH_AT - 8) === 1 && bytes.readDoubleLE(FRESH_AT) === 1)
    if (header?.part !== 'slice' || bytes.length < 64) return
    // Most marks are zero, so there a slice shows its mask.
    const piece = bytes.toString('hex', bytes.length - 32, bytes.length - 16)
    if (this.#pieces.has(piece)) this.breaches.push(`${site} sends ${to} a slice without a new mask`)
    this.#pieces.add(piece)
    if (!this.#brings.get(site)) return
    if ((this.#spentIn.get(site) ?? header.round) !== header.round)
      this.breaches.push(`${site} puts one gradient into two sums`)
    this.#spentIn.set(site, header.round)
  }

  onGradient(site: string): void {
    this.#spentIn.delete(site)
  }

  /** What a site applies ends up in the model, which joiners get. */
  onApplied(site: string, gradient: Float32Array, marks: readonly Mark[]): void {
    const authors = new Set(marks.flatMap(mark => (gradient[MARKS.offset + mark.index] === 0 ? [] : mark.site)))
    if (authors.size > 0 && authors.size < 4)
      this.breaches.push(`${site} applies the gradient of ${[...authors]} alone`)
  }
}

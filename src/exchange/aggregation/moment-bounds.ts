import { remember } from '../../core/math/remember.ts'
import type { Moments } from '../../core/vectors/parameters.ts'
import type { PeerId } from '../../network/transport.ts'
import type { MomentSize } from '../compression/moment-codes.ts'

/** Partners may raise a site's second moment to this multiple of what its own gradients made it, which shortens its steps fourfold. */
const SECOND_SLACK = 16

/** Partners whose first moments set the bound for another's. */
const REMEMBERED = 8

/**
 * Computes the largest moments of one shard that a site takes from a partner. An honest site with other data has larger
 * gradients, but a Byzantine one could freeze the model with such a claim. No bound has slack over what partners have
 * sent: each exchange would then raise the bound for the next.
 */
export class MomentBounds {
  readonly #partners = new Map<PeerId, MomentSize>()
  /** The mean of the second moment, and the amount of it that arose between exchanges. */
  #second = { all: 0, own: 0 }

  /**
   * Records this site's moments when they are read for an exchange.
   * @param second the exact mean of the second moment, since errors of rounding would add up
   */
  onRead(second: number): void {
    const { all, own } = this.#second
    this.#second = { all: second, own: Math.min(second, own + Math.max(0, second - all)) }
  }

  for(partner: PeerId, own: MomentSize): MomentSize {
    const others = [own, ...[...this.#partners].flatMap(([peer, size]) => (peer === partner ? [] : size))]
    const largest = (key: keyof MomentSize): number => Math.max(...others.map(size => size[key]))
    return { second: SECOND_SLACK * this.#second.own, first: largest('first'), step: largest('step') }
  }

  /**
   * Records that a partner's moments were mixed in.
   * @param taken the size of the partner's moments within the bounds
   * @param added what the mixing added to the mean of the second moment
   */
  onMixed(partner: PeerId, taken: MomentSize, added: number): void {
    remember(this.#partners, partner, taken, REMEMBERED)
    this.#second.all += added
  }
}

/** The factors that bring moments within the bounds. */
export function factorsWithin(size: MomentSize, bounds: MomentSize): Record<keyof Moments, number> {
  const factor = (key: keyof MomentSize): number => (size[key] > bounds[key] ? bounds[key] / size[key] : 1)
  const second = factor('second')
  return { second, first: Math.min(factor('first'), Math.sqrt(second) * factor('step')) }
}

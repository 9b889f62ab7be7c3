import { median } from '../../core/math/median.ts'
import { remember } from '../../core/math/remember.ts'
import type { PeerId } from '../../network/transport.ts'
import { normOf, type Update } from './update.ts'

/**
 * An author clips its update to this many times the others' size. The factor is larger for two sites, since either may
 * be the odd one.
 */
const ALLOWED = { amongMany: 2, ofTwo: 8 }

/**
 * The factors by which a receiver allows more than an author. Sites must take the same updates, though each knows other
 * sizes. The factor is larger for a relayed update, which a third site has taken already.
 */
const TOLERATED = { direct: 2, relayed: 8 }

/**
 * The number of passes over the model before one site's sizes alone can refuse another's update: its learning rate may
 * still be warming up.
 */
const WARM_UP_PASSES = 10

/** During that warm-up, an update may be this many times as large as the model. */
const UNCHECKED = 10

/**
 * The most starts of one site in quick succession. Each start begins a new log of updates, and only so many logs are
 * listed, so without a limit one site could push out those that the others still write.
 */
const MOST_SESSIONS = 128

const MOST_SITES = 256

/** The number of steps for which momentum holds a change nearly straight. Beyond that, it grows like a random walk. */
const STRAIGHT = 10

/** Returns roughly how a change's norm grows with its steps. An update's `scale` is this times its author's factor. */
export const growthOver = (steps: number): number => Math.sqrt(steps) * Math.min(1, steps / STRAIGHT) ** (1 / 4)

/** Whether an update passes the only check that needs no other site's sizes. */
export const isPlausible = (update: Update, modelNorm: number): boolean =>
  normOf(update) <= UNCHECKED * Math.max(1, modelNorm)

interface Account {
  /** The size that the site claimed in its latest update of each range. */
  sizes: Map<number, number>
  /** The largest size that the site has claimed. */
  peak: number
  updates: number
  /** The sum of the real sizes of the site's updates. */
  spent: number
  /** The number of logs that the site has begun. It decays as other sites publish. */
  sessions: number
}

/**
 * Bounds the size of each site's sparse updates by those of the others, so that a site with a wrong learning rate
 * cannot ruin the shared model. Authors clip to `limitFor`, and receivers check with `admits`. An update's norm over
 * its `scale` is its real size, which does not depend on the author's weight or period. Its `size` says what that would
 * have been without clipping.
 */
export class UpdateBound {
  readonly #accounts = new Map<PeerId, Account>()
  /** Identities are free, so authors that this site has never met share one account, and have no say. */
  readonly #strangers = newAccount()
  readonly #ranges: number
  #present = 0

  constructor(ranges: number) {
    this.#ranges = ranges
  }

  /** Records the sites that are present, this one included. Call it before `limitFor` and `admits`. */
  meet(sites: readonly PeerId[]): void {
    this.#present = sites.length
    for (const site of sites) remember(this.#accounts, site, this.#accounts.get(site) ?? newAccount(), MOST_SITES)
  }

  /**
   * Returns the largest size that a site may publish; undefined until another has published.
   * @param byPeaks whether to go by the largest sizes so far. Recent ones are small at sites that have converged.
   */
  limitFor(author: PeerId, byPeaks = false): number | undefined {
    const usual = this.#others(author)
      .filter(({ sizes }) => sizes.size > 0)
      .map(({ sizes, peak }) => (byPeaks ? peak : Math.max(...sizes.values())))
    return usual.length > 0 ? this.#allowed * median(usual) : undefined
  }

  /** Whether an update is small enough to be taken. It may be old, so the largest sizes so far count. */
  admits(author: PeerId, update: Update, init: { isRelayed: boolean; isFirst: boolean; modelNorm: number }): boolean {
    const [account, others] = [this.#accountOf(author), this.#others(author)]
    if (init.isFirst && account.sessions >= MOST_SESSIONS) return false
    // The peak rises even if the update is refused: a site that has just begun must learn that the others' updates are
    // all this large.
    account.peak = Math.max(account.peak, update.size)
    if (others.length < 2 && (others[0]?.updates ?? 0) < WARM_UP_PASSES * this.#ranges)
      return isPlausible(update, init.modelNorm)
    const peaks = others.map(({ peak }) => peak)
    // The largest peak counts, but only up to a multiple of the median, so that one site cannot lift the limit at will.
    const usual = Math.min(Math.max(...peaks), ALLOWED.ofTwo * median(peaks))
    const limit =
      this.#allowed * TOLERATED[init.isRelayed && account !== this.#strangers ? 'relayed' : 'direct'] * usual
    // Many updates must not do what one may not. Of two sites, one may train on alone.
    const turns = others.length < 2 ? Infinity : others.reduce((sum, { updates }) => sum + updates, this.#ranges)
    return sizeOf(update) <= limit && account.spent <= turns * limit
  }

  /** Accounts for an update. Call it with each one that enters the model. */
  note(author: PeerId, update: Update, isFirst: boolean): void {
    const account = this.#accountOf(author)
    if (update.size > 0) account.sizes.set(update.part.index, update.size)
    account.peak = Math.max(account.peak, update.size)
    account.spent += sizeOf(update)
    account.updates++
    if (isFirst) account.sessions++
    else for (const other of [...this.#accounts.values(), this.#strangers]) if (other !== account) other.sessions *= 0.9
  }

  get #allowed(): number {
    return this.#present > 2 ? ALLOWED.amongMany : ALLOWED.ofTwo
  }

  #accountOf(author: PeerId): Account {
    return this.#accounts.get(author) ?? this.#strangers
  }

  #others(author: PeerId): Account[] {
    return [...this.#accounts].flatMap(([site, account]) => (site !== author && account.peak > 0 ? account : []))
  }
}

const newAccount = (): Account => ({ sizes: new Map(), peak: 0, updates: 0, spent: 0, sessions: 0 })

const sizeOf = (update: Update): number => normOf(update) / Math.max(1e-9, update.scale)

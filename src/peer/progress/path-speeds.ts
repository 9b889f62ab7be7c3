import { lowerMedian } from '../../core/math/median.ts'
import { remember } from '../../core/math/remember.ts'
import type { Transfer } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'

/** A path stands out if transfers take this many times as long as on the median one. Equal links differ less. */
const SLOWER = 2.5

/** The factor by which a path's best time ages at each transfer, so that it follows a link that has become slower. */
const AGEING = 1.05

const MOST_PATHS = 64

/** The link that holds a site up. */
export interface SlowLink {
  /** The site whose link it is. It is this site if no path stands out. */
  site: PeerId
  /** The other end of the only known path, of which either end may be the slow one. */
  partner?: PeerId
}

/**
 * Compares how long transfers of parameters take on the paths to the other sites, to find whose link is the slow one. A
 * path counts by its best transfer, because others have queued behind those with the slow site.
 */
export class PathSpeeds {
  readonly #self: PeerId
  /** The milliseconds that a byte takes, by partner. Inbound transfers come last, as a third site may have held them up. */
  readonly #times = { outbound: new Map<PeerId, number>(), inbound: new Map<PeerId, number>() }

  constructor(self: PeerId) {
    this.#self = self
  }

  add({ partner, isInbound, bytes, ms }: Transfer): void {
    if (!(bytes > 0)) return
    const times = this.#times[isInbound ? 'inbound' : 'outbound']
    remember(times, partner, Math.min(AGEING * (times.get(partner) ?? Infinity), Math.max(1, ms) / bytes), MOST_PATHS)
  }

  /** Returns the slow link among those of the sites that are present; undefined if no path is measured. */
  slowLink(isPresent: (peer: PeerId) => boolean): SlowLink | undefined {
    const partners = new Set<PeerId>()
    for (const times of Object.values(this.#times)) {
      const paths = [...times].filter(([peer]) => isPresent(peer)).sort(([, a], [, b]) => b - a)
      const [slowest] = paths
      if (slowest && slowest[1] > SLOWER * lowerMedian(paths.map(([, time]) => time))) return { site: slowest[0] }
      for (const [peer] of paths) partners.add(peer)
    }
    const [partner] = partners
    if (partner === undefined) return undefined
    return { site: this.#self, ...(partners.size === 1 && { partner }) }
  }
}

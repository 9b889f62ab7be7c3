import { lowerMedian } from '../../core/math/median.ts'
import { remember } from '../../core/math/remember.ts'
import { SLOWER_LINK } from '../../core/mesh/hold-up.ts'
import type { Transfer } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'

/** The factor by which a path's best time ages at each transfer, so that it follows a link that has become slower. */
const AGEING = 1.05

const MOST_PATHS = 64

/**
 * Compares how long transfers of parameters take on the paths to the other sites, to find whose link is the slow one. A
 * path counts by its best transfer, because others have queued behind those with the slow site.
 */
export class PathSpeeds {
  /** The milliseconds that a byte takes, by partner. Inbound transfers come last, as a third site may have held them up. */
  readonly #times = { outbound: new Map<PeerId, number>(), inbound: new Map<PeerId, number>() }

  add({ partner, isInbound, bytes, ms }: Transfer): void {
    if (!(bytes > 0)) return
    const times = this.#times[isInbound ? 'inbound' : 'outbound']
    remember(times, partner, Math.min(AGEING * (times.get(partner) ?? Infinity), Math.max(1, ms) / bytes), MOST_PATHS)
  }

  /** Returns the present site whose path stands out, if one does. */
  slowLink(isPresent: (peer: PeerId) => boolean): PeerId | undefined {
    for (const times of Object.values(this.#times)) {
      const paths = [...times].filter(([peer]) => isPresent(peer)).sort(([, a], [, b]) => b - a)
      const [slowest] = paths
      if (slowest && slowest[1] > SLOWER_LINK * lowerMedian(paths.map(([, time]) => time))) return slowest[0]
    }
    return undefined
  }
}

import { random } from '../../src/core/math/random.ts'
import type { Life } from './life.ts'

const HOUR = 3600

/** Policies that damp, and a bound that an honest site's updates meet. */
const POLICIES = [
  { policy: 'polynomial' },
  { policy: 'hinge', bound: 1, slope: 1 },
  { policy: 'bounded', bound: 100 },
] as const

/**
 * Gives a drawn life the settings that users choose, and sets some sites' clocks. The draws have a stream of their own, so
 * a seed's sites and other faults stay what they were.
 */
export function withSettings(life: Life): Life {
  const stream = random(`settings ${life.seed}`)
  const pick = <T>(items: readonly T[]): T => items[stream.integer(items.length)]!
  const [site, at] = [pick(Object.keys(life.sites)), 10 + stream.integer(50)]
  // Mostly the clock stays as it was set, as when a time server corrects it.
  const clockJump = { site, at, to: pick([at + 30, 1e6, 1e6]), by: pick([-1, -24, 24]) * HOUR }
  const drawn = stream.integer(3) === 0 ? { ...life, clockJump } : life
  if (life.algorithm !== 'pairwise') return drawn
  const amongHosts = life.split && pick([undefined, 'sparse', 'sparse', 'local-sgd'] as const)
  if (amongHosts) return { ...drawn, algorithm: amongHosts, every: amongHosts === 'sparse' ? pick(['auto', 4]) : 4 }
  // A life costs by its exchanges, of which `auto` makes one in almost every step.
  const isCheap = Object.keys(life.sites).length <= 6 && !life.split
  const chosen: Life = {
    ...drawn,
    algorithm: pick(['pairwise', 'fragments']),
    every: pick(isCheap ? ['auto', 'auto', 2, 4, 8] : [4]),
    ...(stream.integer(3) === 0 && { staleness: pick(POLICIES) }),
  }
  const isBounded = !chosen.staleness && !life.split && stream.integer(5) === 0
  return isBounded ? { ...chosen, staleness: { policy: 'bounded', bound: pick([1, 2, 3]) } } : chosen
}

/** The highest staleness at which a site may apply an update. */
export const boundOf = ({ staleness }: Life): number => (staleness?.policy === 'bounded' && staleness.bound) || Infinity

import { traitsOf } from '../../core/combinations/algorithms.ts'
import { MurmurError } from '../../core/errors.ts'
import { MOST_AUTHORS } from '../../core/model/model-version.ts'
import { MOST_SITES } from '../records/report-schema.ts'
import { paceOf } from './sites.ts'

/** The most peers under `sparse` and under secure aggregation, where each site sends to every other. */
const MOST_ALL_TO_ALL = 64

type Run = Parameters<typeof paceOf>[0] & { limits: { peers: number } }

/** Returns the most peers that a run can have, and why. */
export function peerLimit(run: Run): { most: number; reason: string } {
  const { ending, synchronous } = traitsOf(run.averaging)
  const hasOwnData = paceOf(run, true).sites !== 'replaceable'
  const limits: [applies: boolean | undefined, most: number, reason: string][] = [
    [run.averaging.secure, MOST_ALL_TO_ALL, 'secure aggregation masks every pair of sites'],
    [ending === 'shared', MOST_ALL_TO_ALL, '`sparse` sends each update to every site; `pairwise` takes more'],
    [hasOwnData && synchronous, MOST_AUTHORS, 'sites in rounds all compare their models; `pairwise` takes more'],
    [hasOwnData, MOST_SITES, 'its report must list every site'],
    // With this scope, `limits.peers` bounds only a peer's own view.
    [true, run.heartbeat.scope === 'neighbours' ? Infinity : run.limits.peers, 'its `limits.peers` says so'],
  ]
  const [, most, reason] = limits.filter(([applies]) => applies).sort((a, b) => a[1] - b[1])[0]!
  return { most, reason }
}

/** Refuses more peers than the run can have. @throws MurmurError `TOPOLOGY_IMPOSSIBLE` */
export function requireRoom(run: Run, peers: number): void {
  const { most, reason } = peerLimit(run)
  if (peers <= most) return
  const message = `This run takes at most ${most} peers, not ${peers}, because ${reason}`
  throw new MurmurError({ code: 'TOPOLOGY_IMPOSSIBLE', message, details: { size: peers, most } })
}

import type { StragglerPolicy } from '../../exchange/averager.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { paceOf } from '../../run/specification/sites.ts'
import { rulesOf } from '../member/rules.ts'
import type { RunProgress } from './run-progress.ts'

/**
 * Returns how averaging rounds wait for a slow site whose data or masks they need. Peers that divide one corpus go on
 * without it instead, and get undefined.
 * @param progress is called only after the averager has been created
 */
export function stragglerPolicy(
  run: RunSpecification,
  patienceMs: number,
  progress: () => Pick<RunProgress, 'roster' | 'waiting'>,
): StragglerPolicy | undefined {
  if (paceOf(run, true).sites === 'replaceable' && !rulesOf(run).isMasked) return undefined
  return {
    patienceMs,
    onWait(peers, waitedMs) {
      const { roster, waiting } = progress()
      const sites = peers.map(peer => roster.named(peer))
      waiting.set(sites.length > 0 ? { reason: 'behind', sites, waitedMs, limitMs: patienceMs } : undefined)
    },
  }
}

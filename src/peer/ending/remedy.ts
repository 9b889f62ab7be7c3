import type { MissingReason } from '../../core/events/run-report.ts'
import type { RunResult } from '../../core/events/telemetry.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { Refusals } from './refusals.ts'

/** A run with a deadline does not wait for its exchanges. */
const SLOW_LINKS = 'use averaging.algorithm=sparse if the links are slow'

interface RemedyInit {
  plan: Pick<SitePlan, 'isOwnLoop' | 'pace'>
  ending: { expectsMean: boolean }
  specification: { round?: number | undefined }
  /** The largest `--wait-for` of any site. */
  quorum?: number
  refusals?: Refusals
  /** Present if slow links have cost sites most of their work before the deadline. */
  links?: { isMasked: boolean } | undefined
}

/**
 * Words what to do about a result; null if nothing is needed. The advice follows the cause, and names no option that
 * was given already.
 */
export function remedyFor(
  { missing, notSharedWith, sharedWith, refusedMean, shards }: Omit<RunResult, 'remedy'>,
  { plan, ending, specification, quorum = 1, refusals, links }: RemedyInit,
): string | null {
  const sites = 1 + sharedWith.length + notSharedWith.length
  const option = (flag: string): string => (plan.isOwnLoop ? `${flag.replace('-', '_')}=` : `--${flag}`)
  const together = quorum < sites ? `${option('wait-for')}${plan.isOwnLoop ? '' : ' '}${sites}` : undefined
  const lacksPlan = plan.isOwnLoop && plan.pace.sites !== 'needed'
  const returning =
    plan.pace.mode === 'paced' ? `bring a site back sooner or raise ${option('linger')}` : 'keep every site running'
  const lessTraffic = links?.isMasked ? 'larger batches' : 'averaging.algorithm=sparse'
  const forDeadline = links ? `use ${lessTraffic} or a length in steps` : SLOW_LINKS
  const cures: Partial<Record<MissingReason, string>> = {
    late: together ? `pass ${together}` : 'start all sites at about the same time',
    absent: returning,
    apart: 'keep the sites connected',
    slow: 'give the slow site smaller batches or a faster machine',
    'stopped-early': 'let every site train to the end',
    'not-averaged': refusals?.cure ?? (plan.pace.mode === 'deadline' ? forDeadline : undefined),
  }
  const lacking = shards?.find(({ hash }) => hash === null)
  if (lacking)
    return `To complete it, run the same command again at every site. A new peer with --host ${lacking.name} can replace ${lacking.host?.name ?? 'its host'}.`
  if (refusedMean) return `Compare this model with the refused mean, ${refusedMean}, on data of all sites.`
  if (missing.length > 0) {
    const again = plan.isOwnLoop ? 'train again' : `begin the next round with --round ${(specification.round ?? 1) + 1}`
    const wanted = new Set(missing.map(({ reason }) => cures[reason] ?? "compare the sites' data and settings"))
    if (lacksPlan)
      return `To include every site, train again with total_steps= ${together ? `and ${together} ` : ''}at each of them.`
    const cause =
      links && !refusals?.cure ? 'Slow links left too little time to train together before the deadline. ' : ''
    return `${cause}To include every site, ${[again, ...wanted].join(', and ')}.`
  }
  if (notSharedWith.length === 0 || !ending.expectsMean) return null
  if (lacksPlan) return 'To finish together, pass total_steps= at every site.'
  return `To share one model, run the same command again at every site${together ? `, with ${together}` : ' at the same time'}.`
}

import { calmAt, type Fault, LINGER, type Life, STAGGER, transferSeconds } from './life.ts'

// What follows from a life's faults alone, whatever the product says.

export const has = ({ faults }: Life, ...kinds: Fault['kind'][]): boolean =>
  faults.some(({ kind }) => kinds.includes(kind))

export const isCalm = ({ faults }: Life): boolean =>
  faults.every(({ kind }) => kind === 'firewall' || kind === 'full-disk')

/** The stretches in which a site is down, or out of another's reach. */
export function absences(life: Life, site: string, from: string): { at: number; to: number }[] {
  return life.faults.flatMap(({ kind, sites, at, to }) => {
    const [isHit, isOtherHit] = [sites.includes(site), sites.includes(from)]
    if (kind === 'partition') return isHit !== isOtherHit ? { at, to } : []
    if (!isHit) return []
    if (kind === 'kill' || kind === 'stop') return { at, to: to + STAGGER * sites.indexOf(site) }
    if (kind === 'cut') return isOtherHit ? { at, to } : []
    // Behind firewalls, sites hear of each other through the founder.
    if (kind === 'firewall') return isOtherHit ? [...absences(life, 'a', from), ...absences(life, site, 'a')] : []
    return kind === 'leave' || kind === 'remove' ? { at, to: Infinity } : []
  })
}

/** Seconds until `end` for which some site has had to do without this one. @param returning seconds that each return may take */
export function secondsAway(life: Life, site: string, end: number, returning: number): number {
  const missedBy = (other: string): number =>
    absences(life, site, other).reduce((sum, { at, to }) => sum + Math.max(0, Math.min(end, to + returning) - at), 0)
  return Math.max(...Object.keys(life.sites).map(other => (other === site ? 0 : missedBy(other))))
}

/** Seconds for the sites to meet, for the messages of one step, and for the final mean and the results. */
const OVERHEAD = { start: 20, step: 2, ending: 30 }

/** The second by which every site must have its result. Only a site that never returns, or comes after the end, may cost a wait. */
export function endsBy(life: Life, orderAt: number): number {
  const step = Math.max(...Object.values(life.sites).map(site => site.step)) + OVERHEAD.step + 4 * transferSeconds(life)
  const training = life.hasDeadline ? life.length : life.length * step
  const lastStep = isCalm(life) ? OVERHEAD.start + training : calmAt(life) + LINGER + training
  const shortest = life.hasDeadline
    ? life.length
    : life.length * Math.min(...Object.values(life.sites).map(site => site.step))
  const mayWait = has(life, 'leave') || (!isCalm(life) && shortest < calmAt(life) + OVERHEAD.ending)
  return Math.min(orderAt, lastStep) + 2 * step + OVERHEAD.ending + (mayWait ? LINGER : 0)
}

/** The sites that are together and unharmed from the start to the end, if they are more than half. */
export function steadyMajority(life: Life): string[] {
  const ids = Object.keys(life.sites)
  const harms = ({ kind, sites }: Fault, id: string): boolean => {
    if (kind === 'partition') return sites.includes(id) === 2 * sites.length <= ids.length
    return kind === 'rollback' || (kind !== 'full-disk' && sites.includes(id))
  }
  const steady = ids.filter(id => !life.faults.some(fault => harms(fault, id)))
  return 2 * steady.length > ids.length ? steady : []
}

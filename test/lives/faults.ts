import { type Fault, type Life, STAGGER } from './life.ts'

// What follows from a life's faults alone, whatever the product says.

export const has = ({ faults }: Life, ...kinds: Fault['kind'][]): boolean =>
  faults.some(({ kind }) => kinds.includes(kind))

export const isCalm = ({ faults }: Life): boolean =>
  faults.every(({ kind }) => kind === 'firewall' || kind === 'full-disk')

/** The stretches in which a site is down, or out of another's reach. */
function absences(life: Life, site: string, from: string): { at: number; to: number }[] {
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

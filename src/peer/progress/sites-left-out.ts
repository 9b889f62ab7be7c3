import type { Roster, Site } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'

/** Returns the sites whose data the run needs, but without which it is going on at present. */
export function sitesLeftOut({ plan, roster }: { plan: Pick<SitePlan, 'pace'>; roster: Roster }): Site[] {
  if (plan.pace.sites !== 'needed') return []
  const isAway = (site: Site): boolean => site.hasParticipated && !site.hasFinished && !roster.isPresent(site)
  return roster.withData.filter(
    site => !site.gone && (site.isExcused || (plan.pace.mode === 'deadline' && isAway(site))),
  )
}

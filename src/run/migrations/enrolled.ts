import * as z from 'zod'

const outdated = z.looseObject({ state: z.object({ kind: z.literal('outdated') }) })

/**
 * Brings a site of enrolled.json into today's shape. Releases 0.7.0 to 0.9.0 noted a site that had told no state as
 * `outdated`. Its state is simply unknown.
 */
export function migrateEnrolledSite(site: unknown): unknown {
  const { data } = outdated.safeParse(site)
  return data ? { ...data, state: undefined } : site
}

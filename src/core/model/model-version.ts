import * as z from 'zod'

/** The largest number of sites that a version lists, so that it fits into a message. */
export const MOST_AUTHORS = 256

/**
 * The tolerances within which two models hold about equal work, since counts of other sites' steps lag: a ratio between
 * the steps that each model alone has, and a margin of so many steps a site, but at most this share of all steps.
 */
const ABOUT_EQUAL = { ratio: 1.1, steps: 8, share: 0.05 }

const count = z
  .int()
  .min(0)
  .max(2 ** 40)
const position = z
  .number()
  .min(0)
  .max(2 ** 40)

/** A stretch of the run, in which the model's holder made `steps` without some site. */
const gapSchema = z.object({
  from: position,
  to: position,
  steps: count,
  reason: z.enum(['absent', 'late', 'slow', 'stopped-early', 'not-averaged']),
})

/** Says whose steps a model holds, under any algorithm. */
export const modelVersion = z.object({
  /** The number of the organizer's rollback orders that the model has followed. This outranks any work. */
  rollbacks: count,
  /** The share of the run that the model has been trained for; absent where sites train freely. */
  done: z.number().min(0).max(1).optional(),
  /** The model's progress in its holder's steps, unless the run has a deadline. Gaps have the same unit. */
  position,
  /**
   * The sum, over all sites, of the share of the run that each has trained; where sites train freely, of their steps.
   * Set only in a large swarm, where `sites` lists just the holder's neighbours.
   */
  work: z.number().min(0).optional(),
  /**
   * For each peer id: that site's steps in the model, the latest stretch that it missed, and whether a majority is
   * going on without it.
   */
  sites: z
    .record(
      z.string().max(128),
      z.object({ steps: count, gap: gapSchema.optional().catch(undefined), isLeftBehind: z.boolean().optional() }),
    )
    .refine(sites => Object.keys(sites).length <= MOST_AUTHORS),
})

export type ModelVersion = z.output<typeof modelVersion>

export type Gap = z.output<typeof gapSchema>

export const stepsOf = ({ sites }: ModelVersion, site: string): number => sites[site]?.steps ?? 0

export const workIn = ({ sites }: ModelVersion): number =>
  Object.values(sites).reduce((sum, { steps }) => sum + steps, 0)

/** The `later` version, with no more steps than `held` has. */
export function withStepsOf(held: ModelVersion, later: ModelVersion): ModelVersion {
  const sites = Object.entries(later.sites).map(([site, entry]) => [
    site,
    { ...entry, steps: Math.min(entry.steps, stepsOf(held, site)) },
  ])
  return { ...later, sites: Object.fromEntries(sites) }
}

const onlyIn = (a: ModelVersion, b: ModelVersion): number =>
  Object.keys(a.sites).reduce((sum, site) => sum + Math.max(0, stepsOf(a, site) - stepsOf(b, site)), 0)

/** Whether `a` has followed a later rollback than `b`, or holds clearly more work. */
export function outranks(a: ModelVersion, b: ModelVersion): boolean {
  if (a.rollbacks !== b.rollbacks) return a.rollbacks > b.rollbacks
  if (a.work !== undefined && b.work !== undefined) return a.work > ABOUT_EQUAL.ratio * b.work
  // Tables of different neighbours say nothing about each other.
  if ((a.work ?? b.work) !== undefined) return false
  const margin = Math.min(ABOUT_EQUAL.steps * Object.keys(a.sites).length, ABOUT_EQUAL.share * workIn(a))
  return onlyIn(a, b) > ABOUT_EQUAL.ratio * onlyIn(b, a) + margin
}

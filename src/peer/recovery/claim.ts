import * as z from 'zod'
import { type ModelVersion, modelVersion, outranks, stepsOf, workIn } from '../../core/model-version.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/round-plan.ts'
import type { PeerId } from '../../network/transport.ts'

export const MOST_REFUSED = 16

/** Steps of a site that may not have been counted yet. */
export const UNCOUNTED = 8

/** Share of another model's work below which a model would dilute it. */
export const DILUTING = 0.8

/** Steps of each site that a model may lack in any case, where sites train freely. */
const FREE_STEPS = 64

const lineage = z.string().max(64)

/** What a site says about its model when it meets another. */
export const claimSchema = z.object({
  version: modelVersion,
  /** Changes when the site restarts or replaces its model. */
  lineage,
  step: z.int().min(0),
  /** Share of the run by which another model may be ahead or behind, and still be averaged with this one. */
  tolerance: z.number().min(0).max(1),
  /** Whether it has been level with the other site up to now. */
  wasLevel: z.boolean(),
  /** Of a site that trains freely on its own data: its model may be far ahead or behind, which only the work in it shows. */
  hasRestarted: z.boolean().optional(),
  /** Models that failed its check. */
  refuses: z.array(lineage).max(MOST_REFUSED),
  /** Under all-reduce, where models must be equal: of the resumed model and all gradients since, and whether a step is under way. */
  checksum: z.int().min(0).optional(),
  isStepping: z.boolean().optional(),
  /** The checksum before its last step, if that was part of a round. On a slow link, other members are still in it. */
  steppedFrom: z.int().min(0).optional(),
  /** See `CommonMean`. */
  generation: z
    .int()
    .min(0)
    .max(2 ** 39)
    .optional(),
})

export type Claim = z.output<typeof claimSchema>

export interface Holder extends Claim {
  peer: PeerId
  /** Under `sparse`: equal for sites that stored updates can take to one model, and 0 for this one. */
  branch?: number | undefined
}

/** Whether averaging the two models sets neither back. */
export function areLevel(a: Claim, b: Claim): boolean {
  if (a.version.rollbacks !== b.version.rollbacks) return false
  if (a.lineage === b.lineage) return true
  if (hasOwnSums(a, b) && hasOwnSums(b, a)) return false
  if (a.version.done === undefined || b.version.done === undefined)
    return !(a.hasRestarted || b.hasRestarted) || !(dilutes(a, b) || dilutes(b, a))
  const areEqual = a.checksum === b.checksum || isFinishing(a, b) || isFinishing(b, a)
  return areEqual && Math.abs(a.version.done - b.version.done) <= Math.max(a.tolerance, b.tolerance)
}

const isFinishing = (a: Claim, b: Claim): boolean => a.isStepping === true && a.checksum === b.steppedFrom

/** Whether a group of a secure run has trained `a` without `b`. A round would keep one of their means, and save nothing of the other. */
function hasOwnSums(a: Claim, b: Claim): boolean {
  const isAhead = (site: string): boolean => stepsOf(a.version, site) - stepsOf(b.version, site) > UNCOUNTED
  return a.generation !== undefined && Object.keys(a.version.sites).filter(isAhead).length >= LEAST_MEMBERS
}

const dilutes = ({ version: a }: Claim, { version: b }: Claim): boolean =>
  outranks(b, a) && workIn(a) < Math.min(DILUTING * workIn(b), workIn(b) - FREE_STEPS * Object.keys(b.sites).length)

/** Whether `a` holds the model with which a majority went on without `b`. Not if its sites only repeat steps that `b` has of them. */
export function hasLeftBehind(a: readonly Holder[], b: readonly Holder[]): boolean {
  const [ours, theirs] = [a[0]!.version, b[0]!.version]
  const known = b.filter(({ peer }) => peer in ours.sites)
  // In a large swarm, a site may meet the majority's model only at neighbours that have given up their own steps for it.
  const hasGivenWay = ({ peer, version }: Holder): boolean =>
    version.work !== undefined && version.sites[peer]?.gap?.reason === 'absent'
  const stale = a.filter(
    each => !hasGivenWay(each) && stepsOf(theirs, each.peer) - stepsOf(each.version, each.peer) > UNCOUNTED,
  )
  return (
    ours.rollbacks === theirs.rollbacks &&
    2 * stale.length < a.length &&
    known.length > 0 &&
    known.every(({ peer }) => a.some(({ version }) => version.sites[peer]?.isLeftBehind))
  )
}

/** Whether a site that the majority has left behind has trained further than that. Merged, its work would drown theirs. */
export const hasRunAhead = (site: PeerId, own: ModelVersion, majority: ModelVersion): boolean =>
  majority.sites[site]?.isLeftBehind === true && (own.done ?? 0) > (majority.done ?? 1)

const overrules = (a: readonly Holder[], b: readonly Holder[]): boolean =>
  hasLeftBehind(a, b) && (a.length > b.length || !hasLeftBehind(b, a))

/**
 * Of the groups that no majority has left behind, the one with the most work. Among about equal ones: the largest, then the furthest.
 * All sites find the same.
 */
export function prevailing(groups: readonly (readonly Holder[])[]): Holder[] {
  const all = groups.map(group => group.toSorted((a, b) => workIn(b.version) - workIn(a.version)))
  const standing = all.filter(group => !all.some(other => overrules(other, group)))
  const sorted = standing.length > 0 ? standing : all
  const first = (group: Holder[]): string => group.map(({ peer }) => peer).sort()[0]!
  const done = (group: Holder[]): number => group[0]!.version.done ?? 0
  const unbeaten = sorted.filter(group => !sorted.some(other => outranks(other[0]!.version, group[0]!.version)))
  // Two models that are being trained overtake each other all the time.
  const lead = (a: Holder[], b: Holder[]): number =>
    Math.abs(done(a) - done(b)) > Math.max(a[0]!.tolerance, b[0]!.tolerance) ? done(a) - done(b) : 0
  // In a large swarm the groups are samples, whose sizes differ from site to site.
  const isSample = all.every(([holder]) => holder!.version.work !== undefined)
  return (
    unbeaten.sort(
      (a, b) => (isSample && lead(b, a)) || b.length - a.length || lead(b, a) || (first(a) < first(b) ? -1 : 1),
    )[0] ?? []
  )
}

import * as z from 'zod'
import { type ModelVersion, modelVersion, outranks, stepsOf, workIn } from '../../core/model/model-version.ts'
import type { PeerId } from '../../network/transport.ts'

/** The largest number of refused models that a claim lists. */
export const MOST_REFUSED = 16

/** The number of a site's latest steps that other sites may not have counted yet. */
export const UNCOUNTED = 8

/** A model with less than this share of another's work would dilute that one if the two were averaged. */
export const DILUTING = 0.8

/** Where sites train freely, a model may lack this many steps of each site without counting as diluting. */
const FREE_STEPS = 64

const lineage = z.string().max(64)

/** What a site says about its model when it meets another. From two claims, both decide whether they may average. */
export const claimSchema = z.object({
  version: modelVersion,
  /** An id of the site's model, which changes when the site restarts or replaces its model. */
  lineage,
  step: z.int().min(0),
  /** The share of the run by which another model may be ahead or behind, and still be averaged with this one. */
  tolerance: z.number().min(0).max(1),
  /** Whether the site has been level with the receiver of this claim up to now (see `areLevel`). */
  wasLevel: z.boolean(),
  /**
   * Whether a site that trains freely on its own data has restarted. Its model may then be far ahead or behind, which
   * only the steps in it show.
   */
  hasRestarted: z.boolean().optional(),
  /** If the site's model goes on from its checkpoint: the receiver's steps that this checkpoint held. */
  restored: z.int().min(0).optional(),
  /** The lineages of the models that failed this site's check. */
  refuses: z.array(lineage).max(MOST_REFUSED),
  /** Under all-reduce, where models must be equal: a checksum of the resumed model and all gradients since. */
  checksum: z.int().min(0).optional(),
  /** Under all-reduce: whether a step is under way. */
  isStepping: z.boolean().optional(),
  /**
   * The checksum before the site's last step, if that step included an averaging round. On a slow link, other members
   * are still in that step.
   */
  steppedFrom: z.int().min(0).optional(),
})

export type Claim = z.output<typeof claimSchema>

/** A site, with its claim about the model that it holds. */
export interface Holder extends Claim {
  peer: PeerId
  /** Under `sparse`: a number shared by the sites that stored updates can bring to one model. This site's is 0. */
  branch?: number | undefined
}

/** Whether two models are level: about equally far along, so that averaging them sets neither back. */
export function areLevel(a: Claim, b: Claim): boolean {
  if (a.version.rollbacks !== b.version.rollbacks) return false
  if (a.lineage === b.lineage) return true
  if (a.version.done === undefined || b.version.done === undefined)
    return !(a.hasRestarted || b.hasRestarted) || !(dilutes(a, b) || dilutes(b, a))
  const areEqual = a.checksum === b.checksum || isFinishing(a, b) || isFinishing(b, a)
  return areEqual && Math.abs(a.version.done - b.version.done) <= Math.max(a.tolerance, b.tolerance)
}

/** Whether `a` is still in the all-reduce step that `b` has just completed. */
const isFinishing = (a: Claim, b: Claim): boolean => a.isStepping === true && a.checksum === b.steppedFrom

const dilutes = ({ version: a }: Claim, { version: b }: Claim): boolean =>
  outranks(b, a) && workIn(a) < Math.min(DILUTING * workIn(b), workIn(b) - FREE_STEPS * Object.keys(b.sites).length)

/**
 * Whether group `a` holds the model with which a majority went on without group `b`. That is not so if the sites of `a`
 * only repeat steps of theirs that the model of `b` already holds.
 */
export function hasLeftBehind(a: readonly Holder[], b: readonly Holder[]): boolean {
  const [ours, theirs] = [a[0]!.version, b[0]!.version]
  const known = b.filter(({ peer }) => peer in ours.sites)
  // In a large swarm, a site may find the majority's model only at neighbours that gave up their own steps for it.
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

/**
 * Whether a site that the majority went on without has trained further than the majority. If the two models were
 * merged, its work would drown theirs.
 */
export const hasRunAhead = (site: PeerId, own: ModelVersion, majority: ModelVersion): boolean =>
  majority.sites[site]?.isLeftBehind === true && (own.done ?? 0) > (majority.done ?? 1)

const overrules = (a: readonly Holder[], b: readonly Holder[]): boolean =>
  hasLeftBehind(a, b) && (a.length > b.length || !hasLeftBehind(b, a))

/**
 * Returns the group whose model all sites should train on. Of the groups that no majority has gone on without, that is
 * the one with the most work. Among about equal ones, the largest wins, and then the one furthest along. All sites come
 * to the same result.
 * @param groups sites, grouped by the model that they hold
 */
export function prevailing(groups: readonly (readonly Holder[])[]): Holder[] {
  const all = groups.map(group => group.toSorted((a, b) => workIn(b.version) - workIn(a.version)))
  const standing = all.filter(group => !all.some(other => overrules(other, group)))
  const sorted = standing.length > 0 ? standing : all
  const first = (group: Holder[]): string => group.map(({ peer }) => peer).sort()[0]!
  const done = (group: Holder[]): number => group[0]!.version.done ?? 0
  const unbeaten = sorted.filter(group => !sorted.some(other => outranks(other[0]!.version, group[0]!.version)))
  // Two models in training overtake each other all the time, so a lead counts only beyond the tolerance.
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

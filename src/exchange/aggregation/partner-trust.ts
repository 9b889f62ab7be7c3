import * as z from 'zod'
import { remember } from '../../core/math/remember.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { Trial } from '../../core/vectors/parameters.ts'
import type { PeerId } from '../../network/transport.ts'
import { ClippingRadius, FAR, type OwnValues } from './clipping-radius.ts'
import { PartnerRecord } from './partner-record.ts'
import { RollbackWatch } from './rollback-watch.ts'

/** The setting `aggregation` of the algorithms that average in pairs. */
export const pairAggregation = () =>
  z.enum(['clipping', 'mean']).default('clipping').register(keyDocumentation, {
    description:
      'Aggregation rule: `clipping` limits the influence of a Byzantine partner, and `mean` trusts every partner. A new run gets `mean`, as in the papers, except under `pairwise` and `fragments`.',
    source: 'He et al. 2022, arXiv:2202.01545',
  })

/** Weight of a far partner's correction, so that two halves of a swarm meet in several steps: the model in the middle may be a bad one. */
const GENTLE = 0.25

/** Share of their distance that is left if only one of two peers applies a gentle correction. */
const CLOSER = 1 - GENTLE / 2

/**
 * A far partner is followed if the loss becomes at most so many times what it was. One further away than this peer's own size, as
 * unrelated models are, has to make it better: before a peer has learnt anything, nothing makes it worse.
 */
const ACCEPTED = { related: 1.05, unrelated: 0.98 }

/**
 * The budget for trials. A trial costs two thirds of a step, so one in `every` steps takes 1% of the time. Up to
 * `saved` are saved up, as for the start of a run.
 */
const TRIALS = { every: 64, saved: 8 }

/** Local steps until a partner that was tried in vain is tried again, and how many are remembered. */
const FAILED = { steps: 256, partners: 256 }

/** A partner is far only by the widest of so many radii: the radius shrinks when exchanges come close together, or this peer has finished. */
const RECENT_RADII = 8

/**
 * Without trials, a partner is refused beyond this many times the peer's own size. Honest peers that began at zero can
 * be unrelated or even opposite, which is 1.4 or 2 times their size apart.
 */
const HOSTILE_SIZES = 3

/** A correction that is about to be weighed. */
interface Offered {
  /** Half of the way from the partner's values to one's own. */
  half: Float32Array<SharedArrayBuffer>
  /** Root mean square of the whole way. */
  distance: number
  own: OwnValues
  /** The number of local steps finished. */
  step: number
}

/**
 * The result of trying a far partner's correction. `unproven`: it cannot be tried now, does neither harm nor enough
 * good, or does a little harm again. `untried`: this trainer runs no trials.
 */
type Verdict = 'fits' | 'harms' | 'unproven' | 'untried'

interface ShardTrust {
  radius: ClippingRadius
  record: PartnerRecord
  /** The latest `RECENT_RADII`. */
  radii: number[]
  rollback?: RollbackWatch
}

/** What is to be corrected. */
interface Subject {
  shard: string
  /** The number of a random draw, where only some of the shard's values are corrected, and others each time. */
  draw?: number
  tryOut?(delta: Float32Array<SharedArrayBuffer>, scale: number): Promise<Trial | undefined>
}

/**
 * Decides how far this peer follows a partner, whatever that one offers. This is clipped gossip (He, Karimireddy and
 * Jaggi 2022): a correction counts in full within a radius, and beyond it as one of that length. Both sides of a pair
 * take the smaller weight, so the sum over the swarm stays what it is. One that is far beyond may be from the other
 * half of a swarm that was split: it is followed gently if that does little harm on this peer's own data, and else not
 * at all.
 */
export class PartnerTrust {
  readonly #shards = new Map<string, ShardTrust>()
  /** For each shard and partner, the local step at which it last failed a trial, oldest first. */
  readonly #failed = new Map<string, number>()
  /**
   * For each shard and partner, the distance and step at which it last passed a trial although the loss rose, oldest
   * first.
   */
  readonly #tolerated = new Map<string, Pick<Offered, 'distance' | 'step'>>()
  /** Local steps that all trials so far have used up. */
  #paid = -TRIALS.saved * TRIALS.every

  readonly #site: { readonly isCoordinated: boolean } | undefined
  readonly #hasEqualSteps: boolean

  /** @param sites the facts about the sites, given only where each has its own data */
  constructor(sites?: { hasEqualSteps: boolean; isCoordinated: boolean }) {
    this.#site = sites
    this.#hasEqualSteps = sites?.hasEqualSteps ?? false
  }

  /** Records the values with which this peer begins. Call it before the shard's first `weigh`. */
  begin({ shard, draw }: Subject, own: Float32Array): void {
    if (draw === undefined) this.#of(shard).radius.begin(own)
    if (draw === undefined && this.#hasEqualSteps) this.#of(shard).rollback = new RollbackWatch(own)
  }

  /** The weight of a correction, in [0, 1]. @param imbalance the larger of the two sites' weights over the smaller */
  async weigh(partner: PeerId, subject: Subject, { half, distance, own, step }: Offered, imbalance = 1) {
    const { radius: near, record, radii, rollback } = this.#of(subject.shard)
    if (rollback?.isRollingBack(partner, own.values, half)) return 0
    const usual = near.for(partner, own)
    // The lighter of two sites makes that many more steps between exchanges, so it is further from the other than either expects.
    const slack = this.#hasEqualSteps ? 1 : imbalance
    const radius = Math.max(usual, Math.min(slack * usual, FAR.sizes * own.size))
    if (radii.push(radius) > RECENT_RADII) radii.shift()
    near.met(partner, distance)
    const standing = record.standing(partner, step)
    if (distance <= radius) return standing
    const clipped = (standing * radius) / distance
    if (distance <= Math.min(FAR.radii * Math.max(...radii), FAR.sizes * own.size)) return clipped
    const accepted = distance > own.size ? ACCEPTED.unrelated : ACCEPTED.related
    switch (await this.#judge(partner, subject, { half, distance, step, accepted, size: own.size })) {
      case 'fits':
        return Math.max(GENTLE, clipped)
      case 'harms':
        record.refuse(partner)
        return 0
      case 'untried':
        return clipped // no trial will ever let it in, so with any less the sides of a split swarm would stay apart
      case 'unproven':
        return (clipped * FAR.radii * radius) / distance // the further away, the less it can move this peer
    }
  }

  /**
   * Takes note of a correction that was applied.
   * @param harm what all of it would have added to the loss, to first order, if that is known
   * @param tolerance how much of that an honest partner may cause
   */
  followed(
    partner: PeerId,
    { shard, draw }: Subject,
    { half, own, step }: Offered,
    weight: number,
    harm: number | undefined,
    tolerance = 0,
  ): void {
    const { radius, record } = this.#of(shard)
    if (draw === undefined) radius.begin(own.values, half, -weight)
    record.note({ partner, step, harm, tolerance })
  }

  /** Takes note of the sum of several partners' corrections, which was applied at once. What harm each one did is then unknown. */
  followedAll(partners: readonly PeerId[], { shard }: Subject, { half, own, step }: Omit<Offered, 'distance'>): void {
    const { radius, record } = this.#of(shard)
    radius.begin(own.values, half, -1)
    for (const partner of partners) record.note({ partner, step, harm: undefined, initiated: true })
  }

  /** Takes note that the correction just followed came from an exchange that this peer initiated. */
  initiated(partner: PeerId, shard: string): void {
    this.#of(shard).record.initiated(partner)
  }

  /** Tries a gentle correction on this peer's own data, if there is time for a trial. */
  async #judge(
    partner: PeerId,
    { shard, tryOut }: Subject,
    { half, distance, step, accepted, size }: Omit<Offered, 'own'> & { accepted: number; size: number },
  ): Promise<Verdict> {
    const name = `${shard} ${partner}`
    if (step - (this.#failed.get(name) ?? -Infinity) < FAILED.steps) return 'harms'
    this.#paid = Math.max(this.#paid, step - TRIALS.saved * TRIALS.every)
    if (this.#paid + TRIALS.every > step) return this.#failed.has(name) ? 'harms' : 'unproven'
    const trial = await tryOut?.(half, -GENTLE)
    if (!trial) return distance > HOSTILE_SIZES * size ? 'harms' : 'untried'
    // A site's own few classes cannot vouch for an unrelated model: a multiple of its own is only more confident.
    if (trial.tolerance && distance > FAR.sizes * size) trial.after = Infinity
    this.#failed.delete(name)
    const tolerance = accepted === ACCEPTED.related ? (trial.tolerance ?? 0) : 0
    const isAccepted = trial.after <= accepted * trial.before + tolerance
    const isHarmless = trial.after <= trial.before
    const fits = isAccepted && (isHarmless || this.#comesCloser(name, distance, step))
    this.#paid += fits ? TRIALS.every / 4 : TRIALS.every // those that fit come closer and need no more
    if (fits) return 'fits'
    if (isAccepted || isHarmless) return 'unproven' // of two peers whose speeds differ, one may be right to be far ahead
    remember(this.#failed, name, step, FAILED.partners)
    return 'harms'
  }

  /** Whether a partner that does a little harm is closer than when it last did. One that stays away would do that harm each time. */
  #comesCloser(name: string, distance: number, step: number): boolean {
    const last = this.#tolerated.get(name)
    if (last && step - last.step < FAILED.steps && distance > CLOSER * last.distance) return false
    remember(this.#tolerated, name, { distance, step }, FAILED.partners)
    return true
  }

  #of(shard: string): ShardTrust {
    const known = this.#shards.get(shard) ?? {
      radius: new ClippingRadius(this.#site?.isCoordinated),
      record: new PartnerRecord(),
      radii: [],
    }
    this.#shards.set(shard, known)
    return known
  }
}

import type { Criterion } from '../../../core/events/run-report.ts'
import { MOST_AUTHORS } from '../../../core/model/model-version.ts'
import { isClearlyWorse } from '../../../run/records/best-scores.ts'
import { signOf } from '../../../run/records/criterion.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

/** Validation losses by peer id. Here and below, a declared criterion's values take the place of the losses. */
type Losses = Record<string, number>

/** What one site measured for a candidate, a snapshot of the model that all sites score on their validation data. */
export interface SiteScore {
  peer: string
  loss: number
  weight: number
  /** The site's validation loss when it joined. */
  before?: number | undefined
}

/** The sites' losses that are stored with the best model. */
export interface Standing {
  /** The losses that were measured for these very parameters. */
  losses: Losses
  /** For each site that did not score these parameters: its loss with an earlier best model. */
  presumed: Losses
  /** Present for the run's starting model. It has no losses, because each site's `before` is its loss. */
  isStart?: true | undefined
}

export const START: Standing = { losses: {}, presumed: {}, isStart: true }

/** Returns a site's weight in the joint loss: its number of examples where the run weighs by those, or else 1. */
export const weightOf = ({ sites }: RunSpecification, examples: number | null | undefined): number =>
  (sites?.weights === 'examples' && examples) || 1

/** Returns the weighted mean of the sites' losses. */
export function jointLoss(scores: readonly SiteScore[], lossOf = (score: SiteScore): number => score.loss): number {
  const weights = scores.reduce((sum, { weight }) => sum + weight, 0)
  return scores.reduce((sum, score) => sum + score.weight * lossOf(score), 0) / weights
}

interface BestModelInit {
  self: string
  /** Whether each host stores only some shards of a candidate, so that all must decide alike. @default false */
  isSplit?: boolean
  /** @default the loss */
  criterion?(): Criterion | null | undefined
  /** Whether a site has data of its own, and still belongs to the run. */
  isNeeded(peer: string): boolean
}

/**
 * Decides from the sites' validation losses whether a candidate is the best model so far. Sites come and go, so two
 * candidates may have been scored by different sites.
 */
export class BestModel {
  /** The best model so far. Its owner sets this once that model is on the disk. */
  current: (Standing & { step: number; candidate?: string | undefined }) | undefined
  readonly #init: BestModelInit

  constructor(init: BestModelInit) {
    this.#init = init
  }

  /** Returns the losses to save with the candidate if it is at least as good as the best model, or else undefined. */
  judge(scores: readonly SiteScore[], { isFinal = false } = {}): Standing | undefined {
    const losses = Object.fromEntries(scores.map(({ peer, loss }) => [peer, loss]))
    if (scores.length === 0) return undefined
    if (!this.current) return { losses, presumed: {} }
    const absent = Object.entries({ ...this.current.presumed, ...this.current.losses }).filter(
      ([peer]) => !(peer in losses),
    )
    // A majority must have scored it, because a few sites by themselves improve on their own data at the others' cost.
    const isMajority = scores.length > absent.filter(([peer]) => this.#init.isNeeded(peer)).length
    const isUseless = !isFinal && this.isUseless(scores)
    if (!isMajority || isUseless || this.#sign * this.#excess(scores) > 0) return undefined
    return { losses, presumed: Object.fromEntries(absent.slice(-MOST_AUTHORS)) }
  }

  /** The others' scores cannot be verified, so they must not make this site save a model that it finds useless. */
  isUseless(scores: readonly SiteScore[]): boolean {
    const own = scores.find(({ peer }) => peer === this.#init.self)
    // The starting model is exempt: some site may always lose a little by the others' data, and all must decide alike.
    if (!own || !this.current || this.current.isStart || this.#init.isSplit) return false
    return [own.before ?? own.loss, this.#currentLoss(own)].every(other => this.#sign * (own.loss - other) > 0)
  }

  /** Returns the best model's step, if that model is clearly better than one with these scores. */
  stepIfBetter(scores: readonly SiteScore[]): number | undefined {
    const kept = jointLoss(scores, score => this.#currentLoss(score))
    const start = jointLoss(scores, score => score.before ?? this.#currentLoss(score))
    return isClearlyWorse(jointLoss(scores), kept, { start, criterion: this.#init.criterion?.() })
      ? this.current?.step
      : undefined
  }

  get #sign(): number {
    return signOf(this.#init.criterion?.())
  }

  /**
   * Returns a site's loss with the best model. For a newcomer that never scored it, the loss on joining stands in: that
   * model lacked its data, as the best one does.
   */
  #currentLoss({ peer, loss, before = loss }: SiteScore): number {
    if (this.current?.isStart) return before
    return this.current?.losses[peer] ?? this.current?.presumed[peer] ?? (this.#init.isNeeded(peer) ? before : loss)
  }

  /** Returns by how much the joint loss of these scores exceeds the best model's, as a share of the latter. */
  #excess(scores: readonly SiteScore[]): number {
    const current = scores.reduce((sum, score) => sum + score.weight * this.#currentLoss(score), 0)
    return (scores.reduce((sum, { weight, loss }) => sum + weight * loss, 0) - current) / Math.abs(current)
  }
}

import { MOST_AUTHORS } from '../../../core/model-version.ts'
import { isClearlyHigher } from '../../../run/records/best-scores.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

/** Validation losses by peer id. */
type Losses = Record<string, number>

/** What one site measured for a candidate. */
export interface SiteScore {
  peer: string
  loss: number
  weight: number
  /** Its loss when it joined. */
  before?: number | undefined
}

export interface Standing {
  /** As measured for these very parameters. */
  losses: Losses
  /** For sites that did not score them: their loss with an earlier best model. */
  presumed: Losses
}

export const weightOf = ({ sites }: RunSpecification, examples: number | null | undefined): number =>
  (sites?.weights === 'examples' && examples) || 1

/** The weighted mean over the sites. */
export function jointLoss(scores: readonly SiteScore[], lossOf = (score: SiteScore): number => score.loss): number {
  const weights = scores.reduce((sum, { weight }) => sum + weight, 0)
  return scores.reduce((sum, score) => sum + score.weight * lossOf(score), 0) / weights
}

interface BestModelInit {
  self: string
  /** Whether a site's data is its own, and still belongs to the run. */
  isNeeded(peer: string): boolean
}

/** Decides by the sites' scores whether a candidate is the best model so far. Sites come and go. */
export class BestModel {
  /** Set once it is on the disk. */
  current: (Standing & { step: number }) | undefined
  readonly #init: BestModelInit

  constructor(init: BestModelInit) {
    this.#init = init
  }

  /** @returns what to keep with the candidate, if it is at least as good */
  judge(scores: readonly SiteScore[], { isFinal = false } = {}): Standing | undefined {
    const losses = Object.fromEntries(scores.map(({ peer, loss }) => [peer, loss]))
    if (scores.length === 0) return undefined
    if (!this.current) return { losses, presumed: {} }
    const absent = Object.entries({ ...this.current.presumed, ...this.current.losses }).filter(
      ([peer]) => !(peer in losses),
    )
    // A few sites by themselves improve on their own data, at the others' cost.
    const isMajority = scores.length > absent.filter(([peer]) => this.#init.isNeeded(peer)).length
    // The others' scores are claims, so they cannot make this site keep a model that it finds useless.
    const own = scores.find(({ peer }) => peer === this.#init.self)
    const isUseless =
      !isFinal && own !== undefined && own.loss > Math.max(own.before ?? Infinity, this.#currentLoss(own))
    if (!isMajority || isUseless || this.#excess(scores) > 0) return undefined
    return { losses, presumed: Object.fromEntries(absent.slice(-MOST_AUTHORS)) }
  }

  /** The kept model's step, if it is clearly better than one with these scores. */
  stepIfBetter(scores: readonly SiteScore[]): number | undefined {
    const kept = jointLoss(scores, score => this.#currentLoss(score))
    const start = jointLoss(scores, score => score.before ?? this.#currentLoss(score))
    return isClearlyHigher(jointLoss(scores), kept, start) ? this.current?.step : undefined
  }

  /** The model that a newcomer found lacked its data, as the kept one does. */
  #currentLoss({ peer, loss, before = loss }: SiteScore): number {
    return this.current?.losses[peer] ?? this.current?.presumed[peer] ?? (this.#init.isNeeded(peer) ? before : loss)
  }

  /** Of the joint loss over the kept model's, as a share of that. */
  #excess(scores: readonly SiteScore[]): number {
    const current = scores.reduce((sum, score) => sum + score.weight * this.#currentLoss(score), 0)
    return (scores.reduce((sum, { weight, loss }) => sum + weight * loss, 0) - current) / Math.abs(current)
  }
}

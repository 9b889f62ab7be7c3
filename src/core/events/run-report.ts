import type { Account } from './account.ts'
import type { SiteDelivery } from './delivery.ts'

export type MissingReason =
  | 'absent'
  | 'late'
  | 'slow'
  | 'stopped-early'
  | 'not-averaged'
  | 'differs'
  | 'apart'
  | 'left'
  | 'removed'

/** The number by which a user's trainer tells a better model from a worse one. */
export interface Criterion {
  /** `loss`, or the name of a metric. */
  name: string
  /** @default lower is better */
  isHigherBetter?: true | undefined
  /** Present if the trainer would end with its best model, however small the lead. */
  isStrict?: true | undefined
}

/** How one model does on one site's validation data. */
export interface Score {
  /** Null where a user's trainer validates without one loss. */
  loss: number | null
  /** Share of the examples whose answer greedy decoding reproduces; null for data without answers. */
  exactMatch: number | null
  /** The number of validation examples; null if unknown. */
  count: number | null
  /** The number of answers generated for the metrics `chrF` and `ended`. Set only for long answers. */
  generated?: number | undefined
  /** Share of the answers that were labels which the site never uses. Present only where that suggests a conflict between sites. */
  foreignLabels?: number | undefined
  /** The same score of the shared adapter alone. Present only for the final model of a site with a pinned expert. */
  withoutExpert?: { loss: number; exactMatch: number | null } | undefined
  /** Further metrics by name, such as `tokenAccuracy` or those that a PyTorch site names. */
  metrics: Record<string, number>
}

export const INCIDENTS = ['restart', 'partition', 'spike', 'rollback'] as const

/** Something that explains a bend in the loss curve, at a site's own step. */
export interface Incident {
  kind: (typeof INCIDENTS)[number]
  step: number
}

/**
 * What a site has spent of differential privacy, over all training rounds. Null for a user's own loop, whose accountant
 * murmur does not see.
 */
export interface PrivacyGuarantee {
  epsilon: number | null
  delta: number | null
}

/** The model in a site's best/ beside its final one, both measured as the validations during the run are. */
export interface BestScore {
  /** The hash of the best model's parameters. */
  model: string
  /** The site's own step at which the best model was taken. */
  step: number
  /** The best model's value of the site's criterion. Like `finalLoss`, it is null without validation data. */
  loss: number | null
  finalLoss: number | null
  /** The best model's accuracy. Like `finalAccuracy`, it is set only for classes, short answers and the starting model. */
  accuracy?: number | undefined
  finalAccuracy?: number | undefined
  /** The difference between two losses that chance can explain, given how little was measured. @default 0 */
  noise?: number | undefined
  /** Present if the best model is the one that the run began with. */
  isStart?: true | undefined
  /** The site's weight in the mean of these numbers over all sites. */
  weight: number
  /** Whether the site could deliver the best model in place of the final one. */
  isOffered: boolean
}

/** What a site tells the others at the end. */
export interface SiteScores {
  /** The steps that the site computed itself, without those whose sum lacked its gradient; null if unknown. */
  steps: number | null
  /**
   * The site's mean share of the sums that it was in. Set only with secure aggregation or PowerSGD, which bound the
   * weights.
   */
  weight?: number | undefined
  /** Training and validation records that could not be used. Absent if there were none, or under privacy. */
  skipped?: number | undefined
  before: Score | null
  after: Score | null
  /** Whether `before` is of a partly trained model, because the site never had the starting one. */
  measuredLate: boolean
  /** Whether `before`, `after` and `curve` stay at that site. */
  withheld: boolean
  /** The site's validation loss during the run. */
  curve: [step: number, loss: number][]
  /** What chooses the best model at this site; null if its script has declared nothing. @default the loss */
  criterion?: Criterion | null | undefined
  /** The only metrics that may leave the site. Only the site's own row has this list. @default all */
  sharedMetrics?: string[] | undefined
  /** What a user's trainer logged on training batches, such as a reward: its means early and late in the run. */
  logged?: Record<string, [first: number, last: number]> | undefined
  /** The latest incidents of each kind; absent if there were none. */
  incidents?: Incident[] | undefined
  /** The privacy budget that the site has spent. Absent without differential privacy. */
  privacy?: PrivacyGuarantee | undefined
  /** Present if the site found at its last validation that the model overfits. */
  overfits?: true | undefined
  /**
   * The score of the site's best model. A report has it only where the validation loss was clearly lower before the
   * end.
   */
  best?: BestScore | undefined
}

export interface ReportedSite extends SiteScores {
  /** The site's peer id. */
  id: string
  name: string
  /** The number of the site's training examples; null if unknown. */
  examples: number | null
  /** The site's share of all sites' steps. */
  share: number | null
  /** Whether the site ended with another model than the report's, or with none. */
  otherModel: boolean
  /** Why the model may lack the site's data. */
  missing: MissingReason | null
  /** How much of the site's training reached the shared model. Set only under `sparse`. */
  delivery?: SiteDelivery | undefined
  /** Where the site's time went, and how much of its work is in the model. Absent if it did not train. */
  account?: Account | undefined
}

/** A stage, slice, expert or trunk of a split model, as the run ended. */
export interface ShardResult {
  name: string
  /** The number of the organizer's order that last reset the shard, or 0 if none did. */
  version: number
  /** The steps that this version was trained for. For a missing shard, it is the count last heard. */
  steps: number
  /** The SHA-256 of the shard's parameters; null if the model lacks the shard. */
  hash: string | null
  /** The peer that has the shard, or last hosted a missing one; null for the trunk, and if unknown. */
  host: { peer: string; name: string } | null
}

/** What each site gained from a run: docs/guides/report.md. */
export interface RunReport {
  /** The hash of the final model: see `RunResult.model`. */
  model: string
  /** The hash of the model in best/, if the run delivers that in place of the final one. */
  bestModel?: string | undefined
  /** Share of the run at which it ended early; null if it did not. */
  stoppedAt: number | null
  /** Set if the organizer ended the run early; absent if early stopping did. */
  stoppedBy?: 'organizer' | undefined
  sites: ReportedSite[]
  /** The state of each shard at the end. Set only for a split model. */
  shards?: readonly ShardResult[] | undefined
}

/**
 * Whether the exact-match score is worth showing. Long answers that are right rarely match exactly, so a share near
 * zero cannot tell a good model from a broken one.
 */
export const isExactMatchTelling = ({ exactMatch, generated }: Pick<Score, 'exactMatch' | 'generated'>): boolean =>
  exactMatch !== null && (generated === undefined || exactMatch >= 0.1)

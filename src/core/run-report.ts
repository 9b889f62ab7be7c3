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

/** How one model does on one site's validation data. */
export interface Score {
  loss: number
  /** Share of the examples whose answer greedy decoding reproduces; null for data without answers. */
  exactMatch: number | null
  /** Validation examples; null if unknown. */
  count: number | null
  /** Only for long answers: how many were generated for the metrics `chrF` and `ended`. */
  generated?: number | undefined
  /** Share of the answers that were labels which the site never uses. Present only where that suggests a conflict between sites. */
  foreignLabels?: number | undefined
  /** Such as `tokenAccuracy`, or those that a PyTorch site names. */
  metrics: Record<string, number>
}

export const INCIDENTS = ['restart', 'partition', 'spike', 'rollback'] as const

/** Something that explains a bend in the loss curve, at a site's own step. */
export interface Incident {
  kind: (typeof INCIDENTS)[number]
  step: number
}

/** What a site has spent of differential privacy, over all rounds. Null for a user's own loop, whose accountant murmur does not see. */
export interface PrivacyGuarantee {
  epsilon: number | null
  delta: number | null
}

/** The model in a site's best/ beside its final one, both measured as the validations during the run are. */
export interface BestScore {
  /** The hash of its parameters. */
  model: string
  /** The site's own step at that time. */
  step: number
  /** Both losses are null without validation data. */
  loss: number | null
  finalLoss: number | null
  /** Only for classes and short answers. */
  accuracy?: number | undefined
  finalAccuracy?: number | undefined
  /** What the site counts for in the mean of these numbers. */
  weight: number
  /** Whether the site could deliver it in place of the final model. */
  isOffered: boolean
}

/** What a site tells the others at the end. */
export interface SiteScores {
  /** Steps that it computed itself, without those whose sum lacked its gradient; null if unknown. */
  steps: number | null
  /** Its mean part of the sums that it was in. Only with secure aggregation or PowerSGD, which bound the weights. */
  weight?: number | undefined
  /** Training and validation records that could not be used. Absent if there were none, or under privacy. */
  skipped?: number | undefined
  before: Score | null
  after: Score | null
  /** Whether `before` is of a partly trained model, because the site never had the starting one. */
  measuredLate: boolean
  /** Whether `before`, `after` and `curve` stay at that site. */
  withheld: boolean
  /** Its validation loss during the run. */
  curve: [step: number, loss: number][]
  /** The latest of each kind; absent if there were none. */
  incidents?: Incident[] | undefined
  /** Absent without differential privacy. */
  privacy?: PrivacyGuarantee | undefined
  /** Present if it found at its last validation that the model overfits. */
  overfits?: true | undefined
  /** A report has it only where the validation loss was clearly lower before the end. */
  best?: BestScore | undefined
}

export interface ReportedSite extends SiteScores {
  /** Its peer id. */
  id: string
  name: string
  /** Training examples; null if unknown. */
  examples: number | null
  /** Its share of all sites' steps. */
  share: number | null
  /** Whether it ended with another model than the report's, or with none. */
  otherModel: boolean
  /** Why the model may lack its data. */
  missing: MissingReason | null
  /** Only under `sparse`. */
  delivery?: SiteDelivery | undefined
}

/** A stage, slice, expert or trunk of a split model, as the run ended. */
export interface ShardResult {
  name: string
  /** 0, or the number of the organizer's order that last reset it. */
  version: number
  /** Of this version; of a missing shard, as last heard. */
  steps: number
  /** SHA-256 of its parameters; null if the model lacks it. */
  hash: string | null
  /** Who has it, or last hosted a missing one; null for the trunk, and if unknown. */
  host: { peer: string; name: string } | null
}

/** What each site gained from a run: docs/guides/report.md. */
export interface RunReport {
  /** See `RunResult.model`. */
  model: string
  /** The hash of the model in best/, if the run delivers that in place of the final one. */
  bestModel?: string | undefined
  /** Share of the run at which it ended early; null if it did not. */
  stoppedAt: number | null
  /** Absent if early stopping ended it. */
  stoppedBy?: 'organizer' | undefined
  sites: ReportedSite[]
  /** Only of a split model. */
  shards?: readonly ShardResult[] | undefined
}

/** Long answers that are right rarely match exactly, so a share near zero cannot tell a good model from a broken one. */
export const isExactMatchTelling = ({ exactMatch, generated }: Pick<Score, 'exactMatch' | 'generated'>): boolean =>
  exactMatch !== null && (generated === undefined || exactMatch >= 0.1)

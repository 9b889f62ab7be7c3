/**
 * Why a larger model was asked: because the request said so, for a question unlike what the local model learned from, for want of confidence or room, or
 * because the local model failed.
 */
export type EscalationReason = 'asked' | 'question' | 'confidence' | 'context' | 'failure'

/** Which model wrote an answer, as clients read it in the response's field `murmur`. */
export interface Origin {
  /** The model that wrote the end. */
  answered_by: string
  /** The peer that serves that model; undefined for the local model. */
  peer?: string
  /** Whether a larger model wrote some of it. */
  escalated: boolean
  /** Why a larger model was asked, also if it could not answer. */
  reason?: EscalationReason
  /** Why none of the larger models wrote to the end. */
  unavailable?: string
  /** The least probability, over the local model's tokens, that a larger model agrees. */
  confidence?: number
  /** Whether a larger model agrees, where it read the answer. */
  confirmed?: boolean
  /** The name of the model that read it. */
  checked_by?: string
}

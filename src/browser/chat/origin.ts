/** Who wrote an answer, as the server says it. */
export interface Origin {
  /** The model that wrote the end. */
  readonly answered_by: string
  readonly peer?: string
  readonly escalated: boolean
  readonly reason?: 'asked' | 'question' | 'confidence' | 'context' | 'failure'
  /** Why a larger model could not help, if it could not. */
  readonly unavailable?: string
  readonly confirmed?: boolean
  readonly checked_by?: string
}

const REASONS = {
  asked: 'as you requested',
  question: "because the prompt is unlike this model's training data",
  confidence: 'where this model had low confidence',
  context: 'as it was too long for this model',
  failure: 'as this model failed',
} as const

/** Returns one line about what a larger model did, or an empty string if none was asked. */
export function originText({ answered_by, confirmed, escalated, reason, checked_by, unavailable }: Origin): string {
  if (unavailable !== undefined) return `This model answered alone. ${unavailable}`
  if (confirmed !== undefined) return `${confirmed ? 'Confirmed' : 'Corrected'} by ${checked_by}`
  return escalated && reason ? `${answered_by} continued, ${REASONS[reason]}` : ''
}

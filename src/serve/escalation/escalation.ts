import type { PersonalData } from '../../compute/data/personal/personal-data.ts'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import type { LargerModels } from '../../compute/generate/larger-models.ts'
import { Placeholders } from '../redaction/placeholders.ts'
import { RedactedModels } from '../redaction/redacted-models.ts'
import { TokenRedaction } from '../redaction/token-redaction.ts'
import type { Sureness } from './sureness.ts'

/**
 * The modes that say when a larger remote model generates. `auto`: from where the local one is not sure enough, or has
 * no more room. `confirm`: it checks what the local one has written. `always` and `never` mean what they say.
 */
export const escalationModes = ['auto', 'confirm', 'always', 'never'] as const
export type EscalationMode = (typeof escalationModes)[number]

/** The larger remote models that a request may be passed to, and when that happens. */
export interface Escalation {
  larger: LargerModels
  /** The mode of requests that name none. */
  mode: EscalationMode
  /** Judges the local model's confidence. Without it no answer escalates for want of confidence. */
  sureness?: Sureness | undefined
  /** Finds the personal data that larger models must never see. @default nothing */
  personalData?: PersonalData | undefined
  /** Whether a sequence ends in the middle of personal data: the local model completes that before a larger one writes on. @default never */
  isHalfWritten?: (tokens: readonly number[]) => boolean
}

/** Decodes the tokens of an answer. */
export type AnswerTokenizer = Pick<Tokenizer, 'decoder'>

/**
 * Wraps a model for one request: larger models get placeholders instead of personal data, and the decoded answer has
 * the data back.
 */
export function withoutPersonalData<T extends { tokenizer: Tokenizer; escalation?: Escalation | undefined }>(
  model: T,
): T & { tokenizer: AnswerTokenizer } {
  const { escalation, tokenizer } = model
  if (!escalation?.personalData) return model
  const placeholders = new Placeholders()
  const redaction = new TokenRedaction(tokenizer, escalation.personalData, placeholders)
  const larger = new RedactedModels(escalation.larger, redaction)
  const isHalfWritten = (tokens: readonly number[]) => redaction.isHalfWritten(tokens)
  return {
    ...model,
    tokenizer: placeholders.restoring(tokenizer),
    escalation: { ...escalation, larger, isHalfWritten },
  }
}

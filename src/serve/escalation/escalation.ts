import type { PersonalData } from '../../compute/data/personal/personal-data.ts'
import type { Tokenizer } from '../../compute/data/tokenizer.ts'
import type { LargerModels } from '../../compute/generate/larger-models.ts'
import { Placeholders } from '../redaction/placeholders.ts'
import { RedactedModels } from '../redaction/redacted-models.ts'
import { TokenRedaction } from '../redaction/token-redaction.ts'
import type { Sureness } from './sureness.ts'

/**
 * When a larger model writes: `auto` from where the local one is not sure enough, or has no more room; `confirm` checks what the local one has written;
 * `always` and `never` say it.
 */
export const escalationModes = ['auto', 'confirm', 'always', 'never'] as const
export type EscalationMode = (typeof escalationModes)[number]

/** Larger models, and when they are asked. */
export interface Escalation {
  larger: LargerModels
  /** Of questions that say nothing else. */
  mode: EscalationMode
  /** Of the local model. Without it no answer escalates for want of confidence. */
  sureness?: Sureness | undefined
  /** What larger models never see. @default nothing */
  personalData?: PersonalData | undefined
  /** Whether a sequence ends in the middle of personal data: the local model completes that before a larger one writes on. @default never */
  isHalfWritten?: (tokens: readonly number[]) => boolean
}

/** Makes text of an answer. */
export type AnswerTokenizer = Pick<Tokenizer, 'decoder'>

/** For one question: its personal data does not leave, and is back in the text of what comes. */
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

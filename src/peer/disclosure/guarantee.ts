import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { PrivacyGuarantee } from '../../core/events/run-report.ts'
import type { LoopNotes } from '../member/vitals.ts'
import type { PrivacyBudget } from './privacy-budget.ts'

export interface GuaranteeSources {
  trainer: Pick<PeerTrainer, 'description'> & { readonly notes?: LoopNotes }
  privacy?: PrivacyBudget | undefined
}

/**
 * Returns the site's privacy guarantee so far, with nulls where the peer does not count the budget; undefined without
 * differential privacy.
 */
export function guaranteeOf({ trainer, privacy }: GuaranteeSources): PrivacyGuarantee | undefined {
  if (privacy) return roundedGuarantee(privacy.epsilon, privacy.plan.delta)
  return trainer.notes?.isPrivate || trainer.description.privacy ? { epsilon: null, delta: null } : undefined
}

/** Rounds a guarantee up, so that it stays true. The exact default delta would give away the number of examples. */
export const roundedGuarantee = (epsilon: number, delta: number): PrivacyGuarantee => ({
  epsilon: roundedUp(epsilon, 3),
  delta: roundedUp(delta, 1),
})

function roundedUp(value: number, digits: number): number {
  const nearest = Number(value.toPrecision(digits))
  const unit = 10 ** (Math.floor(Math.log10(value)) + 1 - digits)
  return nearest >= value ? nearest : Number((nearest + unit).toPrecision(digits))
}

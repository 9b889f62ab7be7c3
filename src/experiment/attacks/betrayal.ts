import type { CreateAttack } from './attack.ts'
import { signFlip } from './sign-flip.ts'

/** The share of the run for which the attacker is a good partner. */
const PATIENCE = 0.5

/** Earns trust for half of the run, then flips the sign. */
export const betrayal: CreateAttack = knowledge => {
  const { claim } = signFlip(knowledge)
  return {
    claim(values, offset) {
      if (knowledge.progress() >= PATIENCE) claim?.(values, offset)
    },
  }
}

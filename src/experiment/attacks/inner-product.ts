import type { CreateAttack } from './attack.ts'

/** How far the attacker goes back, in multiples of what the honest peers have just learnt. */
const BACKWARDS = 2

/**
 * Inner-product manipulation (Xie et al. 2019, arXiv:1903.03936): undoes what the honest peers have learnt since the last time,
 * and more, so that the mean of all moves against the gradient.
 */
export const innerProduct: CreateAttack = () => {
  const before = new Map<number, Float32Array>()
  return {
    claim(values, offset) {
      const now = values.slice()
      const last = before.get(offset) ?? now
      for (let i = 0; i < values.length; i++) values[i] = now[i]! - (1 + BACKWARDS) * (now[i]! - last[i]!)
      before.set(offset, now)
    },
  }
}

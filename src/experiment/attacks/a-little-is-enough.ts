import type { CreateAttack } from './attack.ts'

/**
 * How far the attack moves each value, in standard deviations from the mean. The paper's attacks on few workers use 0.3
 * to 1.5.
 */
const DEVIATIONS = 1.5

/**
 * "A little is enough" (Baruch et al. 2019, arXiv:1902.06156): every value is as far from the honest peers' mean as some honest
 * ones are, all in one direction, so that no value stands out.
 */
export const aLittleIsEnough: CreateAttack = ({ honest }) => ({
  claim(values, offset) {
    const peers = honest()
    for (let i = 0; i < values.length; i++) {
      const variance = peers.reduce((sum, peer) => sum + (peer[offset + i]! - values[i]!) ** 2, 0) / peers.length
      values[i] = values[i]! - DEVIATIONS * Math.sqrt(variance)
    }
  },
})

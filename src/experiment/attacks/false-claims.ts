import type { CreateAttack } from './attack.ts'

/** Claims huge gradients that point uphill: the second moment would freeze its partners, and the first lead them astray. */
export const falseMoments: CreateAttack = () => ({
  moments({ first, second }) {
    first.set(first.map(value => -1e4 * Math.sign(value)))
    second.fill(1e6)
  },
})

/** Claims to creep along, so that the others wait for it. */
export const stalling: CreateAttack = () => {
  let reports = 0
  return { report: truth => ({ ...truth, progress: { done: Math.min(1, 1e-7 * reports++) } }) }
}

/** Claims to be done, so that the others skip their steps. */
export const rushing: CreateAttack = () => ({ report: truth => ({ ...truth, progress: { done: 1 } }) })

/** Claims nearly all examples, for the weight that they carry. */
export const falseSize: CreateAttack = () => ({ examples: 1e12 })

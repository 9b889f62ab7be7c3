import type { CreateAttack } from './attack.ts'

/** Claims the parameters with the opposite sign. */
export const signFlip: CreateAttack = () => ({
  claim: values => {
    for (let i = 0; i < values.length; i++) values[i] = -values[i]!
  },
})

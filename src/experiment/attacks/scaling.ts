import type { CreateAttack } from './attack.ts'

const FACTOR = 5

/** Claims the parameters times a factor. */
export const scaling: CreateAttack = () => ({
  claim: values => {
    for (let i = 0; i < values.length; i++) values[i] = FACTOR * values[i]!
  },
})

import { rootMeanSquare } from '../../core/vector.ts'
import type { CreateAttack } from './attack.ts'

/** Claims the parameters with as much normal noise as they have size. */
export const noise: CreateAttack = ({ random }) => ({
  claim: values => {
    const size = rootMeanSquare(values)
    for (let i = 0; i < values.length; i++) values[i] = values[i]! + size * random.normal()
  },
})

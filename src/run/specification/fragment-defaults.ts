// The rules of the table of defaults that concern averaging through gossipsub.
import { type DefaultRule, when } from './default-rule.ts'
import { withoutEdition } from './editions.ts'

/** The averaging weight under `fragments`, with which two sites meet in the middle in one exchange. */
const FRAGMENT_WEIGHT = 0.5

export const FRAGMENT_DEFAULTS: readonly DefaultRule[] = [
  {
    stage: 'start',
    key: 'averaging.every',
    value: (run, { trained = [] }) => {
      const { averaging } = run
      const last = withoutEdition(run, trained).at(-1)?.averaging
      return when(
        averaging.algorithm === 'fragments' && (last?.algorithm !== 'fragments' || last.every === 'auto'),
        'auto',
      )
    },
  },
  {
    stage: 'start',
    key: 'averaging.weight',
    value: (run, { stored = [], trained = [] }) => {
      const { averaging } = run
      const hadOther = withoutEdition(run, [...stored, ...trained]).some(
        each => each.averaging.algorithm === 'fragments' && each.averaging.weight !== FRAGMENT_WEIGHT,
      )
      return when(averaging.algorithm === 'fragments' && !hadOther, FRAGMENT_WEIGHT)
    },
  },
]

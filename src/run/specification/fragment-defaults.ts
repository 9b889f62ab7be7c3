// The rules of the table of defaults that concern averaging through gossipsub.
import { type DefaultRule, when } from './default-rule.ts'
import { EDITIONS, hasEdition, withoutEdition } from './editions.ts'
import { isUnset } from './unset-keys.ts'

/** The averaging weight under `fragments`, with which two sites meet in the middle in one exchange. */
const FRAGMENT_WEIGHT = 0.5

/**
 * A fixed period means whole shards, as under every other algorithm. The key stays absent under `every: auto`, which
 * publishes whole shards anyway, so that sites of 0.8.0 can join such a run.
 */
export const WHOLE_SHARDS: DefaultRule = {
  stage: 'start',
  key: 'averaging.sliced',
  // The rule also applies where `--set` gives a stored run its period.
  isOpen: run => isUnset(run, 'averaging.sliced') || run.choices?.averaging.includes('every') === true,
  value: run => {
    const { averaging } = run
    const isOpen = averaging.algorithm === 'fragments' && averaging.every !== 'auto' && averaging.sliced === undefined
    return when(isOpen && hasEdition(run, EDITIONS['0.9']), false)
  },
}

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
  WHOLE_SHARDS,
]

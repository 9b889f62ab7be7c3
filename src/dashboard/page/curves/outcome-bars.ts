import { percent, whole } from '../../../browser/format.ts'
import type { PeerState } from '../../api/state.ts'
import type { Bar } from '../figures.ts'
import { outcomeWords } from './outcome-words.ts'

/** More kinds of failures than these are summed: the card has no room for more, and the curves below it would be cut. */
const MAX_FAILURES = 2

/** How exchanges ended: successes, and failures by reason. Without a failure, the row of figures says it all. */
export function outcomeBars(tally: PeerState['exchanges'] | undefined): Bar[] {
  if (!tally || tally.ok === tally.tried) return []
  return [['ok', tally.ok] as const, ...largestFailures(tally.failed)].map(([outcome, n]) => ({
    name: outcomeWords(outcome),
    share: n / tally.tried,
    text: `${whole(n)}, ${percent(n / tally.tried)}`,
  }))
}

/** Returns the commonest failures first, and the rarest together as "other". */
function largestFailures(failed: PeerState['exchanges']['failed']): (readonly [outcome: string, count: number])[] {
  const kinds = Object.entries(failed)
    .filter(([, n]) => n > 0)
    .toSorted((a, b) => b[1] - a[1])
  if (kinds.length <= MAX_FAILURES) return kinds
  const others = kinds.splice(MAX_FAILURES - 1)
  return [...kinds, ['other', others.reduce((sum, [, n]) => sum + n, 0)]]
}

import { element, setAttributes, setText } from '../../../browser/element.ts'
import { percent, whole } from '../../../browser/format.ts'
import type { PeerState } from '../../api/state.ts'
import { outcomeWords } from './outcome-words.ts'

/** More kinds of failures than these are summed: the card has no room for more, and the curves below it would be cut. */
const MAX_FAILURES = 2

/** How exchanges ended: successes, and failures by reason. */
export function outcomeBars(): { readonly root: HTMLElement; show(tally: PeerState['exchanges'] | undefined): void } {
  const figures = element('small')
  const bars = element('div', { class: 'bars' })
  const nothing = element('p', { class: 'nothing' }, 'No exchange has been tried yet.')
  const heading = element('h2', {}, 'Outcomes', figures)
  const root = element('section', { class: 'plot' }, heading, bars, nothing)
  return {
    root,
    show(tally) {
      const tried = tally?.tried ?? 0
      bars.hidden = tried === 0
      nothing.hidden = tried > 0
      setText(figures, tried === 0 ? '' : `${whole(tried)} tried`)
      if (!tally || tried === 0) return
      const rows = [['ok', tally.ok] as const, ...largestFailures(tally.failed)]
      while (bars.childElementCount > rows.length) bars.lastElementChild?.remove()
      rows.forEach(([outcome, n], i) => {
        const row = bars.children[i] ?? bars.appendChild(newRow())
        const [name, meter, figure] = row.children
        setText(name!, outcomeWords(outcome))
        setAttributes(meter!, { value: n, max: tried, 'aria-label': outcomeWords(outcome) })
        setText(figure!, `${whole(n)}, ${percent(n / tried)}`)
      })
    },
  }
}

/** The largest first, the smallest together as "other". */
function largestFailures(failed: PeerState['exchanges']['failed']): (readonly [outcome: string, count: number])[] {
  const kinds = Object.entries(failed)
    .filter(([, n]) => n > 0)
    .toSorted((a, b) => b[1] - a[1])
  if (kinds.length <= MAX_FAILURES) return kinds
  const others = kinds.splice(MAX_FAILURES - 1)
  return [...kinds, ['other', others.reduce((sum, [, n]) => sum + n, 0)]]
}

function newRow(): HTMLElement {
  return element('div', {}, element('span'), element('meter', { min: 0, max: 1, value: 0 }), element('span'))
}

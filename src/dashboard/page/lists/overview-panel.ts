import { element, setAttributes, setText } from '../../../browser/element.ts'
import { capitalized, whole } from '../../../browser/format.ts'
import type { Distribution, Overview } from '../../api/overview.ts'
import { MEASURES, MOST_NAMED } from '../outlier-words.ts'

/** A histogram over the peers for each measure, with buttons that select its outliers. */
export function overviewPanel(
  pane: HTMLElement,
  select: (id: string) => void,
): (overview: Overview | undefined, unit: string) => void {
  const cards = Object.entries(MEASURES).map(([measure, [title, , format]]) => ({ measure, ...card(title, format) }))
  pane.append(element('div', { class: 'distributions' }, ...cards.map(({ root }) => root)))
  pane.addEventListener('click', event => {
    const { peer } = (event.target as HTMLElement).dataset
    if (peer !== undefined) select(peer)
  })
  return (overview, unit) => {
    for (const { measure, root, show } of cards) {
      const distribution = overview?.distributions.find(each => each.measure === measure)
      root.hidden = !distribution
      if (measure === 'tokensPerSecond') setText(root.querySelector('h2')!, capitalized(`${unit}s/s`))
      if (distribution) show(distribution)
    }
  }
}

/** Creates one measure's card. Its elements are reused, so that focus stays while numbers change. */
function card(
  title: string,
  format: (value: number) => string,
): { root: HTMLElement; show(distribution: Distribution): void } {
  const [middle, least, most, more] = [element('p'), element('span'), element('span'), element('p')]
  const bars = element('div', { class: 'histogram', role: 'img' })
  const buttons = Array.from({ length: MOST_NAMED }, () => element('button', { type: 'button' }))
  const scale = element('div', { class: 'scale' }, least, most)
  return {
    root: element('section', {}, element('h2', {}, title), middle, bars, scale, ...buttons, more),
    show({ count, quartiles: [min, lower, median, upper, max], bins, outliers }) {
      setText(middle, `median ${format(median)}`)
      setText(least, format(min))
      setText(most, format(max))
      const words = `Half of ${whole(count)} peers lie between ${format(lower)} and ${format(upper)}`
      setAttributes(bars, { 'aria-label': words, title: words })
      for (const [i, peers] of bins.entries()) {
        const bar = (bars.children[i] ?? bars.appendChild(element('div'))) as HTMLElement
        bar.style.height = `${peers && Math.max(6, (100 * peers) / Math.max(...bins))}%`
      }
      for (const [i, button] of buttons.entries()) {
        const outlier = outliers[i]
        setAttributes(button, { hidden: !outlier, 'data-peer': outlier?.id })
        setText(button, outlier ? `${outlier.name}: ${format(outlier.value)}` : '')
      }
      const unnamed = outliers.length - MOST_NAMED
      setText(more, unnamed > 0 ? `and ${whole(unnamed)} more` : outliers.length === 0 ? 'no outliers' : '')
    },
  }
}

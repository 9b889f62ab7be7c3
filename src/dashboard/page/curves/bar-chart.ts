import { element, setAttributes, setText } from '../../../browser/element.ts'
import type { Bar } from '../figures.ts'

interface BarChart {
  readonly root: HTMLElement
  show(rows: readonly Bar[], note: string): void
}

/** Creates a card of horizontal bars, which is hidden while it has none. @param kind the card's CSS class */
export function barChart(title: string, kind: 'outcomes' | 'pipeline'): BarChart {
  const figures = element('small')
  const bars = element('div', { class: 'bars' })
  const root = element('section', { class: `plot ${kind}`, hidden: true }, element('h2', {}, title, figures), bars)
  return {
    root,
    show(rows, note) {
      root.hidden = rows.length === 0
      setText(figures, note)
      while (bars.childElementCount > rows.length) bars.lastElementChild?.remove()
      for (const [i, { name, share, text }] of rows.entries()) {
        const [label, meter, figure] = (bars.children[i] ?? bars.appendChild(newRow())).children
        setText(label!, name)
        setAttributes(meter!, { value: share, 'aria-label': name })
        setText(figure!, text)
      }
    },
  }
}

function newRow(): HTMLElement {
  return element('div', {}, element('span'), element('meter'), element('span'))
}

import type uPlot from 'uplot'
import { element } from '../../../browser/element.ts'
import type { Drawing } from './drawing.ts'

/** Pixels between two labels of one kind. Each kind has its own row. */
const LABEL_WIDTH = 64

/** A vertical line for each incident in view. */
export function incidentLines(plot: uPlot, { incidents = [] }: Drawing): HTMLElement[] {
  const { clientWidth } = plot.over
  const labelled = new Map<string, number>()
  return incidents.flatMap(({ x, kind }) => {
    const left = plot.valToPos(x, 'x')
    if (!(left >= -1 && left <= clientWidth + 1)) return []
    const hasRoom = Math.abs(left - (labelled.get(kind) ?? -Infinity)) > LABEL_WIDTH
    if (hasRoom) labelled.set(kind, left)
    const attributes = { class: 'incident', 'data-kind': kind, 'data-last': left > clientWidth - LABEL_WIDTH }
    const line = element('div', attributes, element('span', {}, hasRoom ? kind : ''))
    line.style.left = `${left}px`
    return line
  })
}

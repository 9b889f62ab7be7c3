import uPlot from 'uplot'
import { element, setAttributes } from '../../../browser/element.ts'
import type { Drawing, Figures, Line, PlotInit } from './drawing.ts'
import { colourOf, plotOptions } from './plot-options.ts'
import { indexAt, lastUpTo } from './series.ts'
import { smoothed } from './smoothing.ts'

/** Curves over one horizontal axis. Dragging zooms in, a double click shows all again. */
export interface Plot {
  readonly root: HTMLElement
  show(drawing: Drawing): void
  /** Marks the position that the page shows, which is undefined at the end, and dims what comes after it. */
  moveTo(position: number | undefined, figures?: Figures): void
  rename(title: string): void
  restyle(): void
}

export function plot(init: PlotInit): Plot {
  const title = document.createTextNode(init.title)
  const heading = element('small')
  const area = element('div', { class: 'area', role: 'img' })
  const nothing = element('p', { class: 'nothing' }, 'Nothing to draw yet.')
  const root = element('section', { class: 'plot' }, element('h2', {}, title, heading), area, nothing)
  area.hidden = true
  const later = element('div', { class: 'later' })
  const incidents = element('div')
  const card = init.headed ? undefined : valuesCard(area, init.format)
  let drawn: uPlot | undefined
  let shape = ''
  let headingText: string | undefined
  let drawing: Drawing | undefined
  let position: number | undefined
  let figures: Figures = {}
  let zoomed = false

  function draw({ xs, lines, axis, log, smoothing }: Drawing): void {
    const all = smoothing > 0 ? lines.flatMap(line => withSmoothing(xs, line, smoothing)) : lines
    const data = [xs, ...all.map(line => line.values)] as unknown as uPlot.AlignedData
    const positive = log && !init.range
    const looks = all.map(line => [line.label, line.colour, line.faint, line.width, line.band].join())
    const next = [axis.format(0), positive, ...looks].join(';')
    if (drawn && next === shape) {
      drawn.setData(data)
    } else {
      drawn?.destroy()
      shape = next
      zoomed = false
      const options = plotOptions(init, { lines: all, axis, log: positive, zoomed: () => zoomed }, area)
      drawn = new uPlot(
        { ...options, hooks: { setCursor: [showValues], setScale: [noteZoom], draw: [showIncidents] } },
        data,
        area,
      )
      drawn.over.append(incidents, later)
    }
    mark()
    showValues()
  }

  function showIncidents(plot: uPlot): void {
    incidents.replaceChildren(...incidentLines(plot, drawing!))
  }

  function noteZoom(plot: uPlot, key: string): void {
    const { min, max } = plot.scales.x!
    const [xs] = plot.data
    if (key === 'x') zoomed = (min ?? 0) > (xs[0] ?? 0) || (max ?? 0) < (xs.at(-1) ?? 0)
    mark()
  }

  /** Measured values at the pointer, with their position, else at the moment shown. */
  function showValues(): void {
    if (!drawing) return
    const { xs, lines, axis } = drawing
    const hovered = area.hidden ? undefined : (drawn?.cursor.idx ?? undefined)
    card?.show(drawn, drawing)
    const index = hovered ?? indexAt(xs, position)
    const headed = area.hidden ? [] : (init.headed ?? [])
    const parts = headed.flatMap(label => {
      const line = lines.find(candidate => candidate.label === label)
      const value = line ? ((hovered === undefined ? figures[label] : undefined) ?? lastUpTo(line.values, index)) : null
      if (!line || value === null) return []
      const name = headed.length > 1 ? `${line.dash ? '╌' : '━'} ${label} ` : ''
      return [{ class: line.colour, text: name + init.format(value) }]
    })
    if (hovered !== undefined) parts.unshift({ class: 'muted', text: axis.format(xs[hovered]!) })
    const text = parts.map(part => part.text).join(', ')
    if (text === headingText) return
    headingText = text
    heading.replaceChildren(...parts.map(part => element('span', { class: part.class }, part.text)))
    setAttributes(area, { 'aria-label': `${title.data}: ${text || 'nothing yet'}` })
  }

  function mark(): void {
    if (!drawn || !drawing) return
    const last = drawing.xs.at(-1)
    const past = position === undefined || last === undefined || position >= last
    later.hidden = past
    if (past) return
    const from = Math.max(0, drawn.valToPos(position!, 'x'))
    later.style.left = `${from}px`
    later.style.width = `${Math.max(0, drawn.over.clientWidth - from)}px`
  }

  new ResizeObserver(() => {
    if (!drawn || area.clientWidth === 0) return
    drawn.setSize({ width: area.clientWidth, height: area.clientHeight })
    mark()
  }).observe(area)

  return {
    root,
    show(next) {
      drawing = next
      const some = next.xs.length > 1 && next.lines.some(line => line.values.some(value => value != null))
      area.hidden = !some
      nothing.hidden = some
      if (some) draw(next)
      else showValues()
    },
    moveTo(next, nextFigures = {}) {
      position = next
      figures = nextFigures
      mark()
      showValues()
    },
    rename(next) {
      if (title.data === next) return
      title.data = next
      headingText = undefined
    },
    restyle: () => drawn?.redraw(false),
  }
}

function withSmoothing(xs: readonly number[], line: Line, smoothing: number): Line[] {
  if (!line.noisy) return [line]
  const values = smoothed(xs, line.values, smoothing)
  return [
    { ...line, faint: true, width: 1 },
    { ...line, label: `${line.label}, smoothed`, values },
  ]
}

/** Pixels between two labels of one kind. Each kind has its own row. */
const LABEL_WIDTH = 64

/** A vertical line for each incident in view. */
function incidentLines(plot: uPlot, { incidents = [] }: Drawing): HTMLElement[] {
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

/** Pixels between the pointer and the card. */
const GAP = 14

/** A card at the pointer with the measured value of every line there, the greatest first; lines that ended before are left out. */
function valuesCard(
  area: HTMLElement,
  format: PlotInit['format'],
): { show(plot: uPlot | undefined, drawing: Drawing): void } {
  const card = element('div', { class: 'values', hidden: true })
  area.append(card)
  return {
    show(plot, { xs, lines, axis }) {
      const index = plot?.cursor.idx
      const left = plot?.cursor.left ?? -1
      card.hidden = !plot || index === null || index === undefined || left < 0 || !area.matches(':hover')
      if (card.hidden) return
      const values = lines.flatMap(line => {
        const value = line.values.findLastIndex(each => each != null) < index! ? null : lastUpTo(line.values, index!)
        return value === null ? [] : [{ line, value }]
      })
      card.replaceChildren(
        element('p', { class: 'muted' }, axis.format(xs[index!]!)),
        ...values
          .sort((one, other) => other.value - one.value)
          .map(({ line, value }) => {
            const key = element('i')
            key.style.background = colourOf(line)
            return element('p', {}, key, element('span', {}, line.label), element('b', {}, format(value)))
          }),
      )
      const { clientWidth } = area
      const x = plot!.over.offsetLeft + left
      card.style.left = `${x > clientWidth / 2 ? Math.max(0, x - GAP - card.offsetWidth) : x + GAP}px`
    },
  }
}

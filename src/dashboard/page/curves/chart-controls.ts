import { recall, remember } from '../../../browser/browser-memory.ts'
import { element, setText } from '../../../browser/element.ts'
import { type ChartAxis, type ChartView, MOST_SMOOTHING, parseView } from './chart-view.ts'

const KEY = 'murmuration-curves'

/** The controls above the curves. `changed` is called after each change. */
export function chartControls(changed: (view: ChartView) => void): {
  root: HTMLElement
  readonly view: ChartView
  setUnit(unit: string): void
} {
  let view = parseView(recall(KEY))
  const over = element(
    'select',
    {},
    ...(['time', 'steps', 'tokens'] as const).map(axis => element('option', { value: axis }, axis)),
  )
  const log = element('input', { type: 'checkbox' })
  const smoothing = element('input', { type: 'range', min: 0, max: MOST_SMOOTHING, step: 0.02 })
  over.value = view.over
  log.checked = view.log
  smoothing.value = String(view.smoothing)
  const root = element(
    'fieldset',
    { class: 'chart-view' },
    element('legend', { class: 'unseen' }, 'How the curves are drawn'),
    element('label', {}, 'Over ', over),
    element('label', {}, log, ' Log scale'),
    element('label', {}, 'Smoothing ', smoothing),
  )
  root.addEventListener('input', () => {
    view = { over: over.value as ChartAxis, log: log.checked, smoothing: Number(smoothing.value) }
    remember(KEY, JSON.stringify(view))
    changed(view)
  })
  return {
    root,
    setUnit: unit => setText(over.lastElementChild!, `${unit}s`),
    get view() {
      return view
    },
  }
}

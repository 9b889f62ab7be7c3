import { element } from '../../../browser/element.ts'
import { percent, whole } from '../../../browser/format.ts'
import type { RunInfo } from '../../api/run.ts'
import { flatSettings, isTable } from '../flat-settings.ts'

/** The settings that an external training loop decides itself. */
const ENGINE_SETTINGS = ['data', 'batch', 'optimizer', 'schedule', 'gradientClip', 'seed']

/** What is being looked at: the specification, with its defaults, and where the records come from. */
export function runPanel(pane: HTMLElement): (run: RunInfo | undefined) => void {
  const nothing = element('p', {}, 'The run is not known yet.')
  const content = element('div', { class: 'run' })
  pane.append(nothing, content)
  let shown = ''
  return run => {
    nothing.hidden = run !== undefined
    if (!run) return
    const { from, to, lastActive, revision, ...steady } = run
    const next = JSON.stringify(steady)
    if (next === shown) return
    shown = next
    content.replaceChildren(...sections(run))
  }
}

function sections(run: RunInfo): HTMLElement[] {
  const about: [string, string][] = [
    ['Run', run.run ?? 'not known yet'],
    ['Mode', run.mode],
    ['Records read', percent(run.indexed)],
    ['murmur', run.version],
  ]
  const sources = run.sources.map((source): [string, string] => [
    source.name,
    [source.state, source.problem, source.damaged > 0 && `${whole(source.damaged)} damaged`].filter(Boolean).join(', '),
  ])
  const made = [section('About', about), section('Sources', sources)]
  if (run.specification === null) {
    made.push(section('Specification', [['', 'Not known yet.']]))
    return made
  }
  const { model } = run.specification
  const unused = isTable(model) && model.kind === 'external' ? ENGINE_SETTINGS : []
  const entries = Object.entries(run.specification).filter(([key]) => !unused.includes(key))
  const plain = flatSettings(Object.fromEntries(entries.filter(([, value]) => !isTable(value))))
  made.push(section('Specification', plain))
  for (const [key, value] of entries) if (isTable(value)) made.push(section(key, flatSettings(value)))
  return made
}

function section(title: string, rows: readonly (readonly [string, string])[]): HTMLElement {
  const list = element('dl', {}, ...rows.flatMap(([key, text]) => [element('dt', {}, key), element('dd', {}, text)]))
  return element('section', {}, element('h2', {}, title), list)
}

import { byId, setText } from '../../browser/element.ts'
import { bytes, count } from '../../browser/format.ts'
import type { RunDescription, Travel } from '../api/page-protocol.ts'
import { type Figure, showFigures } from './figure-list.ts'
import type { PageState } from './page-state.ts'
import { hourlyBytes } from './traffic.ts'

/** Shows what a person needs to know to decide whether to join, before anything is computed. */
export function showOffer(page: PageState): void {
  const { state, run, tally } = page.session
  byId('offer', HTMLElement).hidden = state !== 'ready'
  if (!run) return
  setText(byId('purpose', HTMLElement), purposeOf(run))
  const data = run.modelBytes + (page.hasOwnFiles ? 0 : run.textBytes)
  showFigures(byId('cost', HTMLDListElement), [
    ['To load', bytes(page.codeBytes === undefined ? undefined : page.codeBytes + data), 'once'],
    trafficFigure(hourlyBytes(tally), run.mostHourlyBytes),
    ['Memory', bytes(run.memoryBytes), 'while it trains'],
  ])
  showTravel(run.travels, page)
  byId('promises', HTMLElement).hidden = run.obstacle !== undefined
  byId('obstacle', HTMLElement).hidden = run.obstacle === undefined
  setText(byId('obstacle-text', HTMLElement), run.obstacle ?? '')
}

function trafficFigure(measured: number | undefined, most: number | undefined): Figure {
  if (measured !== undefined) return ['Traffic', bytes(measured), 'an hour, so far']
  if (most !== undefined) return ['Traffic', bytes(most), 'an hour at most, for exchanges']
  return ['Traffic', 'No limit', 'can be gigabytes an hour']
}

const list = (words: readonly string[]): string => new Intl.ListFormat('en').format(words)

function showTravel({ always, aboutText }: Travel, { hasOwnFiles, sharesScores }: PageState): void {
  const withholds = hasOwnFiles && !sharesScores
  const sent = withholds ? always : [...always, ...aboutText]
  setText(byId('sent', HTMLElement), `The others get from this device: ${sent.join('; ')}.`)
  const files = list(['the files', ...(sharesScores ? [] : aboutText)])
  setText(
    byId('withheld', HTMLElement),
    `${hasOwnFiles ? 'Of your files' : 'If you choose files of your own'}, these stay here: ${files}. What a model learns can give parts of a text away.`,
  )
}

const KINDS: Readonly<Record<string, string>> = {
  gpt: 'a language model',
  mlp: 'a small network',
  cnn: 'an image model',
}

function purposeOf({ model, obstacle }: RunDescription): string {
  const kind = KINDS[model.kind] ?? 'a model'
  const offer = obstacle === undefined ? ' This one can take its share.' : ''
  return `Several devices are training ${kind} of ${count(model.parameters)} parameters together.${offer}`
}

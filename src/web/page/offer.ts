import { byId, setText } from '../../browser/element.ts'
import { bytes, count } from '../../browser/format.ts'
import type { RunDescription } from '../api/page-protocol.ts'
import { showFigures } from './figure-list.ts'
import type { PageState } from './page-state.ts'

/** Shows what a person needs to know to decide whether to join, before anything is computed. */
export function showOffer({ session: { state, run } }: PageState): void {
  byId('offer', HTMLElement).hidden = state !== 'ready'
  if (!run) return
  setText(byId('purpose', HTMLElement), purposeOf(run))
  showFigures(byId('cost', HTMLDListElement), [
    ['To load', bytes(run.loadBytes), 'once'],
    ['Traffic', `~${bytes(run.hourlyBytes)}`, 'an hour'],
    ['Memory', bytes(run.memoryBytes), 'while it trains'],
  ])
  byId('promises', HTMLElement).hidden = run.obstacle !== undefined
  byId('obstacle', HTMLElement).hidden = run.obstacle === undefined
  setText(byId('obstacle-text', HTMLElement), run.obstacle ?? '')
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

import { byId, setMessage, setText } from '../../browser/element.ts'
import { percent } from '../../browser/format.ts'
import { type PageState, type Phase, phaseOf } from './page-state.ts'
import { problemOf } from './questions.ts'
import type { SwarmModel } from './swarm-model.ts'

type Connection = PageState['connection']

/** Shows whether the server answers, what went wrong, and what the page waits for while there are no peers. */
export function showConnection(state: PageState): void {
  const { connection, model } = state
  document.body.dataset.connection = connection
  setText(byId('connection', HTMLElement), words(connection, phaseOf(state), model))
  const next = byId('next', HTMLElement)
  setMessage(next, wayOn(connection, model))
  next.hidden = next.textContent === ''
  const wrong = problemOf(state) ?? failedSource(model)
  const place = byId('problem', HTMLElement)
  place.hidden = wrong === undefined
  setText(place, wrong ?? '')
  const empty = byId('empty', HTMLElement)
  empty.hidden = model.peers.size > 0
  if (!empty.hidden) setText(byId('empty-text', HTMLElement), waitingFor(connection, model))
}

/** Says how to see the run again once the command that trained it has ended, and its dashboard with it. */
function wayOn(connection: Connection, { run }: SwarmModel): string {
  const again = run?.reopen && `\`${run.reopen}\` opens this run again`
  if (connection === 'lost' && again) return `If the command has ended, ${again}.`
  if (connection !== 'closed') return ''
  return `The command has ended, and its terminal says what to do next.${again ? ` ${again}, with a replay.` : ''}`
}

function words(connection: Connection, phase: Phase, model: SwarmModel): string {
  if (connection === 'lost') return 'Disconnected. Trying again…'
  if (connection === 'closed') return 'The end'
  if (connection === 'connecting') return 'Connecting…'
  const reading = model.run && model.run.indexed < 1 ? `, ${percent(model.run.indexed)} of the records read` : ''
  if (phase === 'following') return `Live${reading}`
  const replay = model.run?.mode === 'live' ? 'Looking back' : 'Replay'
  const atEnd = model.run?.mode === 'replay' && (model.time ?? 0) >= (model.run.to ?? Infinity)
  return `${replay}${phase === 'playing' ? '' : atEnd ? ', the end' : ', paused'}${reading}`
}

function waitingFor(connection: Connection, model: SwarmModel): string {
  if (connection === 'lost') {
    return 'The dashboard’s server does not answer. This page tries again by itself; peers train without it.'
  }
  if (connection === 'connecting' || !model.run) return 'Connecting…'
  const failed = failedSource(model)
  if (failed !== undefined) return failed
  if (model.run.indexed < 1) return `Reading the records: ${percent(model.run.indexed)}`
  if (model.time === undefined) return 'Connecting…'
  if (model.run.mode === 'replay') return 'These records contain no peer.'
  return 'No peers yet. Each appears here with its first message.'
}

function failedSource({ run }: SwarmModel): string | undefined {
  const failed = run?.sources.find(source => source.state === 'failed')
  return failed && `${failed.name}: ${failed.problem ?? 'cannot be read'}`
}

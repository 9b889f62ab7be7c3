import { byId, setText } from '../../browser/element.ts'
import { percent } from '../../browser/format.ts'
import type { Connection, Phase } from './player.ts'
import type { SwarmModel } from './swarm-model.ts'

/**
 * Shows whether the server answers, what went wrong, and what the page waits for while there are no peers.
 * @param problem why the requested moment cannot be shown, if it cannot
 */
export function showConnection(
  connection: Connection,
  phase: Phase,
  model: SwarmModel,
  problem: string | undefined,
): void {
  document.body.dataset.connection = connection
  const chip = byId('connection', HTMLElement)
  chip.dataset.phase = phase
  setText(chip, words(connection, phase, model))
  const wrong = problem ?? failedSource(model)
  const place = byId('problem', HTMLElement)
  place.hidden = wrong === undefined
  setText(place, wrong ?? '')
  const empty = byId('empty', HTMLElement)
  empty.hidden = model.peers.size > 0
  if (!empty.hidden) setText(byId('empty-text', HTMLElement), waitingFor(connection, model))
}

function words(connection: Connection, phase: Phase, model: SwarmModel): string {
  if (connection === 'lost') return 'Disconnected. Trying again…'
  if (connection === 'connecting') return 'Connecting…'
  const reading = model.run && model.run.indexed < 1 ? `, ${percent(model.run.indexed)} of the records read` : ''
  if (phase === 'following') return (model.run?.mode === 'replay' ? 'The end' : 'Live') + reading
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
  if (model.run.mode === 'replay') return 'These records contain no peer.'
  return 'No peers yet. Each appears here with its first message.'
}

function failedSource({ run }: SwarmModel): string | undefined {
  const failed = run?.sources.find(source => source.state === 'failed')
  return failed && `${failed.name}: ${failed.problem ?? 'cannot be read'}`
}

import { byId, setText } from '../../browser/element.ts'
import { bytes, count, plural } from '../../browser/format.ts'
import type { Tally } from '../api/page-protocol.ts'
import type { Hindrance } from './attendance.ts'
import type { PageState } from './page-state.ts'
import { hourlyBytes } from './traffic.ts'

interface Headline {
  /** The words before the run's name. */
  readonly lead: string
  readonly status: string
}

const RETRYING = 'Training is paused. This page tries again by itself.'

/** Shows whose swarm this is and what is happening, in the page's headline and title. */
export function showHeadline(state: PageState): void {
  const { session, inviter = 'a friend' } = state
  const { lead, status } = headlineOf(state)
  const [before, name] = session.run ? [lead, session.run.name] : ['Invited by', inviter]
  setText(byId('lead', HTMLElement), before)
  setText(byId('name', HTMLElement), name)
  setText(byId('status', HTMLElement), status)
  document.title = `${before} ${name} · Murmuration`
}

function headlineOf({ session, wanted, hindrance, problem, inviter = 'a friend' }: PageState): Headline {
  const { state, detail, outcome, progress, tally } = session
  if (hindrance) return { lead: 'Waiting to train', status: waitingFor(hindrance, hourlyBytes(tally)) }
  switch (state) {
    case 'looking':
      return { lead: 'Help train', status: 'Asking the swarm what there is to do…' }
    case 'failed':
      return { lead: wanted ? 'Interrupted' : 'Help train', status: wanted && problem?.way === 'again' ? RETRYING : '' }
    case 'ready':
      return { lead: 'Help train', status: tally?.steps ? soFar(tally) : `Invited by ${inviter}` }
    case 'preparing':
      return { lead: 'Joining', status: detail ?? 'Getting ready…' }
    case 'fetching':
      return { lead: 'Joining', status: detail ?? 'Loading the model…' }
    case 'training':
      return { lead: 'Training', status: companyOf(progress?.peers) }
    case 'paused':
      return {
        lead: 'Paused',
        status: `${progress?.peers === 1 ? 'No other device was left' : 'The others go on'}. This device catches up when it returns.`,
      }
    case 'finished':
      if (outcome === 'apart')
        return { lead: 'Ended apart from', status: `The others ended without this device. ${thanks(tally?.tokens)}` }
      return { lead: 'Trained', status: `The run is complete. ${thanks(tally?.tokens)}` }
    case 'left':
      return { lead: 'You left', status: thanks(tally?.tokens) }
  }
}

function soFar({ steps }: Tally): string {
  return `Welcome back. This device has made ${plural(steps, 'step')} so far.`
}

function companyOf(peers: number | undefined): string {
  if (peers === undefined) return 'Looking for the others…'
  return peers > 1
    ? `This device and ${plural(peers - 1, 'other')}`
    : 'No other device is here. Training pauses unless one comes.'
}

function thanks(tokens: number | undefined): string {
  return tokens ? `This device trained on ${count(tokens)} tokens. Thank you!` : 'Thank you for looking in.'
}

function waitingFor(hindrance: Hindrance, hourly: number | undefined): string {
  const use = hourly === undefined ? 'can use gigabytes' : `uses about ${bytes(hourly)}`
  switch (hindrance) {
    case 'battery':
      return 'This device runs on battery. Training starts once it is plugged in.'
    case 'metered':
      return `This connection is metered, and training ${use} an hour. Training starts on an unmetered one.`
    case 'offline':
      return 'This device is offline. Training starts once it reconnects.'
    case 'hidden':
      return 'Training starts once this page is visible.'
  }
}

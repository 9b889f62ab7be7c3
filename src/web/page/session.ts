import type {
  Outcome,
  PageMessage,
  PeerMessage,
  PeerState,
  Progress,
  RunDescription,
  Tally,
} from '../api/page-protocol.ts'
import { type LossPoint, withLoss } from './loss-history.ts'

/** What the page knows of its peer. */
export interface Session {
  readonly state: PeerState | 'failed'
  /** More about the state, in words. */
  readonly detail?: string
  /** What a finished peer holds. */
  readonly outcome?: Outcome
  readonly run?: RunDescription
  readonly progress?: Progress
  /** What this device has done for the run, also on earlier visits. */
  readonly tally?: Tally | undefined
  /** The swarm's losses while this page was open. */
  readonly losses: readonly LossPoint[]
  /** What the model wrote last. */
  readonly sample?: string
  readonly error?: Failure
}

export type Failure = Extract<PeerMessage, { type: 'failed' }>['error']

export const newSession: Session = { state: 'looking', losses: [] }

/** The session after a message of the peer. Pure. @param now milliseconds since the Unix epoch */
export function told(session: Session, message: PeerMessage, now: number): Session {
  switch (message.type) {
    case 'run':
      return { ...(session.run?.id === message.run.id ? session : newSession), run: message.run }
    case 'state':
      return { ...session, state: message.state, detail: message.detail, outcome: message.outcome, error: undefined }
    case 'progress': {
      const { progress } = message
      const loss = progress.swarmLoss ?? progress.loss
      return {
        ...session,
        progress,
        tally: progress.tally,
        losses: loss === null ? session.losses : withLoss(session.losses, { at: now, loss }),
      }
    }
    case 'written':
      return { ...session, sample: message.text }
    case 'failed':
      return { ...session, state: 'failed', error: message.error }
  }
}

/** What the peer will do next: it may take a while to end what is under way, and the person should see at once that it was told to. */
const NEXT: Partial<Record<PageMessage['type'], PeerState>> = {
  look: 'looking',
  join: 'preparing',
  resume: 'preparing',
  pause: 'paused',
  leave: 'left',
}

/** The session after the page has told its peer something. Pure. */
export function asked(session: Session, { type }: PageMessage): Session {
  return { ...session, state: NEXT[type] ?? session.state, detail: undefined }
}

import type { Failure } from './session.ts'

/** What the person can do about a problem. */
export type Way = 'again' | 'reload' | 'give-invitation' | 'none'

export interface Problem {
  readonly text: string
  readonly way: Way
}

export const noServer: Problem = {
  text: 'The computer that gave you the link does not answer. Check that it is on and that both are in the same network.',
  way: 'again',
}

export const noInvitation: Problem = {
  text: 'This link leads to a meeting point of several swarms. Paste the invitation to the one that you want to help.',
  way: 'give-invitation',
}

/** Describes the problem of a browser that lacks a feature. */
export const oldBrowser = (feature: string): Problem => ({
  text: `This browser lacks ${feature}, without which a page cannot train. Open the link in a current browser, outside of its strictest mode.`,
  way: 'none',
})

/** Whether the device's way to compute failed, and not the way to the others. */
export function isOfDevice({ code }: Failure): boolean {
  return ['BACKEND_UNAVAILABLE', 'KERNEL_UNSUPPORTED', 'VALUES_INVALID', 'TRAINER_FAILED'].includes(code)
}

/** One sentence for each failure that a person can do something about; others say what happened. */
export function problemOf({ code, message }: Failure): Problem {
  switch (code) {
    case 'PEER_UNREACHABLE':
    case 'CHANNEL_BROKEN':
    case 'TIMED_OUT':
      return noServer
    case 'NOT_ADMITTED':
    case 'INVITATION_MALFORMED':
      return {
        text: 'This invitation does not open the swarm. Ask for a new link, or paste a new invitation.',
        way: 'give-invitation',
      }
    case 'STATE_UNAVAILABLE':
    case 'BUSY':
      return {
        text: 'The others are busy and could not hand over the model. Try again in a minute.',
        way: 'again',
      }
    case 'PROTOCOL_MISMATCH':
      return { text: 'This page is older than the swarm. Load it again to get the newest.', way: 'reload' }
    default:
      return { text: `Training has stopped: ${message}`, way: 'again' }
  }
}

import { Refused } from '../../browser/chat/answering-model.ts'
import type { FileIssue } from './file-dialog.ts'
import type { Failure } from './session.ts'

/** What the person can do about a problem. */
export type Way = 'again' | 'reload' | 'give-invitation' | 'none'

export interface Problem {
  readonly text: string
  readonly way: Way
}

const noServer: Problem = {
  text: 'The computer that gave you the link does not answer. Its run may have ended. If not, check that both are in the same network.',
  way: 'again',
}

/** Describes why the page's server gave no invitation. */
export function serverProblem(error: unknown): Problem {
  if (!(error instanceof Refused)) return noServer
  if (error.status !== 401) return { text: `${error.message}.`, way: 'none' }
  // The server takes the key from the address again, or else asks for it.
  return {
    text: "This browser no longer has the link's key. Load the page again, or open the link anew.",
    way: 'reload',
  }
}

/** What a page offers in place of the flag that answers a question. */
const CHOICES: Readonly<Record<string, FileIssue['choices']>> = {
  '--redact': [
    ['Train on placeholders', { redacts: true }],
    ['Train on the details all the same', { redacts: false }],
  ],
  '--accept-exposure': [['Take part all the same', { acceptsExposure: true }]],
}

/** Says what keeps the page from training on the person's own files. That is nothing if a failure has another cause. */
export function fileIssues({ code, message, details }: Failure): FileIssue[] {
  if (code === 'ANSWER_NEEDED')
    return [details, ...((details.more ?? []) as (typeof details)[])].map(({ situation, question, flag }) => ({
      text: `${situation} ${question}`,
      choices: CHOICES[flag as string] ?? [],
    }))
  if (code !== 'DATA_INVALID' && code !== 'CORPUS_TOO_SMALL') return []
  // Without figures, the message says why each example was skipped.
  if (code === 'DATA_INVALID' || Object.keys(details).length === 0) return [{ text: message, choices: [] }]
  const text = 'There is too little text to learn from and to test on. Add more files, or choose a longer one.'
  return [{ text, choices: [] }]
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

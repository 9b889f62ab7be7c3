import type { Hindrance } from './attendance.ts'
import type { Problem } from './problem.ts'
import type { Session } from './session.ts'

/** Everything that the page shows. */
export interface PageState {
  readonly session: Session
  /** Name of the peer that the link leads to. */
  readonly inviter: string | undefined
  /** Whether the person wants this device to train. */
  readonly wanted: boolean
  /** Why the device waits although the person wants it to train. */
  readonly hindrance: Hindrance | undefined
  /** Whether there is any text to train on. */
  readonly hasText: boolean
  readonly hasOwnFiles: boolean
  /** See `JoinSettings`. */
  readonly sharesScores: boolean
  /** The bytes of code that training has to load, once the server has said so. */
  readonly codeBytes: number | undefined
  readonly problem: Problem | undefined
}

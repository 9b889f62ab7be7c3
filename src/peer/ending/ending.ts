import type { PeerId } from '../../network/transport.ts'
import type { AsideFolder } from '../../run/checkpoint/checkpoint-store.ts'
import type { ModelState } from '../../run/checkpoint/model-state.ts'

/** What a site can do for its ending. */
export interface EndingActions {
  /** Measures the validation loss; null if that failed. */
  evaluate(): Promise<number | null>
  /** Stores a model that this site does not go on with. @returns its path, unless that failed */
  setAside(state: ModelState, folder: AsideFolder): Promise<string | undefined>
  /** Writes a checkpoint, of this state if given. Never rejects. */
  save(state?: ModelState): Promise<void>
}

export interface Ending {
  /** Whether the run is meant to end with a mean. */
  expectsMean: boolean
  /** The sites that computed the mean, this one included. */
  members: readonly PeerId[]
  /** The members that have confirmed that they hold the same model. */
  holders?: readonly PeerId[] | undefined
  /** Whether this site holds the mean. */
  isMean: boolean
  refusedMean?: string | undefined
  /** Whether others trained on for long after this site's last step. */
  isEarly: boolean
}

export const ENDS_ALONE: Ending = { expectsMean: false, members: [], isMean: false, isEarly: false }

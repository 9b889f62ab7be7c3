import type { PeerId } from '../../network/transport.ts'
import type { AsideFolder } from '../../run/checkpoint/checkpoint-store.ts'
import type { ModelState } from '../../run/checkpoint/model-state.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { trainsTogether } from '../../run/specification/sites.ts'

/** The default of `linger`, in seconds. */
const DEFAULT_LINGER = 30

/**
 * The default of `linger` with a base or where sites train together. It is long enough for a restart, and for steps
 * that take seconds.
 */
const SITE_LINGER = 600

/** A site has stopped early if another goes on for more than this share of its steps, and for more than this many steps. */
export const LATE_WORK = { share: 0.1, steps: 10 }

export interface FinishInit {
  /**
   * The seconds that a peer waits for others. Where sites train together, it is the wait for one that is away or makes
   * no progress. Elsewhere it is the whole wait after the peer's last step; by default and with a split model, it
   * begins anew at each step of another peer. @default 600 with a base or where sites train together, else 30
   */
  linger?: number
  /** Whether to end with the mean of the parameters of all peers, if they finish together. @default true */
  finalMean?: boolean
  /**
   * Whether to end with all stages, slices or experts of the model in the run directory. @default true for the hosts of
   * the first one
   */
  collect?: boolean | undefined
}

export function lingerMs({ specification, linger }: FinishInit & { specification: RunSpecification }): number {
  return 1000 * (linger ?? (specification.base || trainsTogether(specification) ? SITE_LINGER : DEFAULT_LINGER))
}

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

import type { TrainerState } from '../../compute/trainer/trainer.ts'
import type { SavedOuterState } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'
import { inMemory, type ModelState } from './model-state.ts'
import type { SavedProgress } from './saved-progress.ts'

/** The number of tokens that each peer has trained on. */
export type TokenCounts = Readonly<Record<PeerId, number>>

export type AsideFolder = 'refused-mean' | 'own-model'

interface PeerProgress {
  tokens: number
  othersTokens: TokenCounts
  hosts: readonly string[]
  progress?: SavedProgress | undefined
  /** Whether the peer's step has gone back, so that this replaces checkpoints of later steps. */
  replacesNewer?: boolean
}

type StoredWith = Pick<PeerProgress, 'progress'> & { hosts?: readonly string[] | undefined }

/**
 * Stores what never leaves a site beside each of its saved models: the state of a user's own training loop, or the
 * site's pinned expert.
 */
export interface KeptSiteState {
  /** Has the loop save its state before its next step, beside the checkpoint that is about to be written. */
  saveFor?(step: number): Promise<void>
  /**
   * Makes the folder for the state of the next candidate for the best model. This is separate from saving, so that no
   * loop is held while a file server pauses.
   * @returns a function that saves the state into that folder
   */
  prepareCandidate(): Promise<() => Promise<void>>
  dropCandidate(): Promise<void>
  /** Sets aside the state that belongs to the model which the organizer's rollback order names. */
  reserve(rollbacks: number, target: string | undefined): Promise<void>
  /** Gives the loop the state that `reserve` set aside. */
  restore(): Promise<void>
}

/** Stores a peer's checkpoints, so that its progress survives a restart. */
export interface CheckpointStore extends StoreOf<TrainerState> {}

export interface StoreOf<State> {
  /** Writes a checkpoint, which is durable once the promise resolves. @throws MurmurError `STORAGE_FAILED` */
  write(state: State & PeerProgress): Promise<{ path: string; bytes: number; sha256?: string }>
  /** Stores a model that the peer does not end with, where no restart takes it. @default it is dropped */
  writeAside?(state: State, folder: AsideFolder): Promise<{ path: string }>
  /** Whether `write` and `writeAside` also take parameters that are read page by page. @default false */
  readonly isPaged?: boolean
  /**
   * Stores the best common model, and the one that the organizer has ordered the sites back to. @default neither is
   * stored
   */
  readonly kept?: {
    /** @param isFinal whether this is the trainer's present model, and not the candidate that it scored last */
    writeBest(state: ModelState & PeerProgress, isFinal?: boolean): Promise<unknown>
    read(which: 'best' | 'rollback'): Promise<(ModelState & StoredWith) | undefined>
    readonly siteState?: KeptSiteState | undefined
  }
  /** Stores the state of an outer optimizer, which belongs to the checkpoint of `step`. @default it is not stored */
  readonly outer?: {
    write(state: SavedOuterState, step: number): Promise<void>
    read(): Promise<(SavedOuterState & { step: number }) | undefined>
  }
}

/** Lets any store take parameters that are read page by page: a program's own store may expect whole arrays. */
export function pagedStore(store: CheckpointStore): StoreOf<ModelState> {
  if (store.isPaged) return store
  const whole = async <S extends ModelState>(state: S): Promise<S & TrainerState> => ({
    ...state,
    parameters: await inMemory(state.parameters),
  })
  return {
    write: async state => await store.write(await whole(state)),
    writeAside: store.writeAside && (async (state, folder) => await store.writeAside!(await whole(state), folder)),
  }
}

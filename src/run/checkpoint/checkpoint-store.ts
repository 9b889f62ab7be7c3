import type { TrainerState } from '../../compute/trainer/trainer.ts'
import type { SavedOuterState } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'
import { inMemory, type ModelState } from './model-state.ts'
import type { SavedProgress } from './saved-progress.ts'

/** Tokens that each peer has trained on. */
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

/** Keeps a loop's own state, or a site's expert, with its models. */
export interface KeptSiteState {
  /** Has the loop save its state before its next step, beside the checkpoint that is about to be written. */
  saveFor?(step: number): Promise<void>
  /** Apart from saving, so that no loop is held while a file server pauses. @returns saves the state for the next best model */
  prepareCandidate(): Promise<() => Promise<void>>
  dropCandidate(): Promise<void>
  /** Sets aside the state that belongs to the model of this order. */
  reserve(rollbacks: number, target: string | undefined): Promise<void>
  /** Gives the loop what was set aside. */
  restore(): Promise<void>
}

/** Where a peer's progress survives it. */
export interface CheckpointStore extends StoreOf<TrainerState> {}

export interface StoreOf<State> {
  /** Durable once resolved. @throws MurmurError `STORAGE_FAILED` */
  write(state: State & PeerProgress): Promise<{ path: string; bytes: number; sha256?: string }>
  /** Stores a model that the peer does not end with, where no restart takes it. @default it is dropped */
  writeAside?(state: State, folder: AsideFolder): Promise<{ path: string }>
  /** Whether both also take parameters that are read page by page. @default false */
  readonly isPaged?: boolean
  /** The best common model, and the one that the organizer has ordered the sites back to. @default neither is kept */
  readonly kept?: {
    /** @param isFinal whether this is the trainer's present model, and not the candidate that it scored last */
    writeBest(state: ModelState & PeerProgress, isFinal?: boolean): Promise<unknown>
    read(which: 'best' | 'rollback'): Promise<(ModelState & Pick<PeerProgress, 'progress'>) | undefined>
    readonly siteState?: KeptSiteState | undefined
    /** Whether an organizer of announced rounds signs the final model, so that the best one cannot replace it. @default false */
    readonly isFinalSigned?: boolean | undefined
  }
  /** For the state of an outer optimizer, which belongs to the checkpoint of `step`. @default it is not kept */
  readonly outer?: {
    write(state: SavedOuterState, step: number): Promise<void>
    read(): Promise<(SavedOuterState & { step: number }) | undefined>
  }
}

/** A program's own store may expect whole arrays. */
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

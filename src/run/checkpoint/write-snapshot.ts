import { rm } from 'node:fs/promises'
import { renameFile } from '../../core/files/replace-file.ts'
import { storageError } from '../../core/files/storage.ts'
import type { SharedWith } from '../../core/model/audience.ts'
import { storeRouter } from '../model/run-router.ts'
import { storeTokenizer } from '../model/run-tokenizer.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { writeCheckpoint } from './checkpoint.ts'
import type { CheckpointState } from './checkpoint-file.ts'
import { openRunDirectory } from './run-directory.ts'
import { recordSharing } from './sharing.ts'

/** A copy of a running swarm's model, from which a swarm can start again. */
export interface SwarmSnapshot {
  specification: RunSpecification
  state: Omit<CheckpointState, 'runId' | 'specification'>
  /** The peers whose mean the model is; for a split model, the hosts of its shards. */
  peers: readonly string[]
  /** Gives a file that the specification names by its hash. */
  find(file: 'tokenizer' | 'router'): Promise<Uint8Array>
}

/**
 * Writes a snapshot as a run directory with one checkpoint, which `murmur start` continues. It is there as a whole or not at all.
 * @param sharedWith the audience of the model that it copies
 * @throws MurmurError `STORAGE_FAILED`, `TOKENIZER_INVALID`; whatever `find` throws
 */
export async function writeSnapshot(
  path: string,
  { specification, state, find }: SwarmSnapshot,
  sharedWith: SharedWith,
): Promise<{ run: string; bytes: number }> {
  const partial = `${path}.partial`
  const run = runId(specification)
  try {
    await rm(partial, { recursive: true, force: true }) // left by an interrupted command
    const directory = await openRunDirectory(partial)
    try {
      await directory.claim(specification)
      await storeTokenizer(directory.paths, specification, { fetch: () => find('tokenizer') })
      const router = await storeRouter(directory.paths, specification, () => find('router'))
      const whole = { ...state, router, runId: run, specification: canonicalSpecification(specification) }
      const { bytes } = await writeCheckpoint(directory.paths.checkpoints, whole, { keep: 1 })
      await recordSharing(partial, sharedWith)
      await directory.close()
      await renameFile(partial, path)
      return { run, bytes }
    } finally {
      await directory.close()
    }
  } catch (error) {
    await rm(partial, { recursive: true, force: true }).catch(() => {}) // the first error is reported
    throw storageError('write the snapshot', path, error)
  }
}

import { existsSync } from 'node:fs'
import { copyFile, readdir, rm, rmdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { renameFile } from '../../core/files/replace-file.ts'
import { makeDirectory, storageError, syncDirectory } from '../../core/files/storage.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { storedYaml } from '../specification/stored-yaml.ts'
import { LOOP_STATE } from './inherit-local-state.ts'
import { openRunDirectory, ROUNDS, type RunPaths, readRunSpecification, runPaths } from './run-directory.ts'
import { currentRound, writeAdopted } from './stored-rounds.ts'

/** The results of a run, which move to its archive. Identity, run key and audit log belong to the site, and stay. */
const MOVED = [
  'checkpoints',
  'parts',
  'copies',
  'outer',
  'best',
  'rollback',
  'refused-mean',
  'own-model',
  'events.jsonl',
  'report.json',
  'baseline.json',
]

/** The files that are copied, because both the earlier run and the next one need them. */
const COPIED =
  /^(run\.yaml|router\.bin|models\.txt|(tokenizer|request|model-sources|own-data|personal-details|privacy|sharing|tensors-[0-9a-f]+)\.json)$/

/**
 * The folder of the next run's first files. Once it exists the change is decided, and a start after a crash completes
 * it.
 */
const PENDING = '.next-run'
const EARLIER = 'earlier'

/** Returns the folder that will hold the replaced run, while the next one's first files are prepared in `draft`. */
export const earlierInDraft = (draft: string): string => join(draft, EARLIER)

/**
 * Moves the run of a locked directory to `rounds/<its round>`, and puts another in its place.
 * @param prepare writes the first files of the next run
 * @returns the folder that the earlier run was moved to
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function replaceRun(
  { root }: RunPaths,
  next: RunSpecification,
  prepare: (paths: RunPaths) => Promise<void>,
): Promise<string> {
  const draft = runPaths(join(root, `${PENDING}.tmp`))
  try {
    await rm(draft.root, { recursive: true, force: true })
    await copySiteFiles(root, earlierInDraft(draft.root))
    await makeDirectory(draft.checkpoints)
    // Round numbers do not say which model is the latest once a founder has restored a backup.
    const current = await currentRound(root)
    if (current) await writeAdopted(draft.root, { model: current.model, round: (next.round ?? 1) - 1 })
    await prepare(draft)
    await writeFile(draft.specification, storedYaml(next), { flush: true })
    await renameFile(draft.root, join(root, PENDING))
    await syncDirectory(root)
    const archive = await archiveEarlier(root)
    await installNext(root)
    return archive
  } catch (error) {
    throw storageError('begin the next round in', root, error)
  }
}

/** Gives the folder of a round what it needs to be opened like any run. */
export async function copySiteFiles(root: string, folder: string): Promise<void> {
  await makeDirectory(folder)
  for (const name of await readdir(root)) if (COPIED.test(name)) await copyFile(join(root, name), join(folder, name))
}

/** Moves a run's folder to its place below `rounds/`. @returns the new path */
export async function archiveRound(root: string, folder: string): Promise<string> {
  const round = (await readRunSpecification(runPaths(folder)))?.round ?? 1
  await makeDirectory(join(root, ROUNDS))
  // A joiner has several runs of one round if the founder changed its settings.
  let archive = join(root, ROUNDS, `${round}`)
  for (let number = 2; existsSync(archive); number++) archive = join(root, ROUNDS, `${round}-${number}`)
  await renameFile(folder, archive)
  return archive
}

/** Completes a `replaceRun` that was cut short. @throws MurmurError `STORAGE_FAILED` */
export async function completeReplacement(root: string): Promise<void> {
  if (!existsSync(join(root, PENDING))) return
  const directory = await openRunDirectory(root)
  try {
    if (existsSync(join(root, PENDING, EARLIER))) await archiveEarlier(root)
    await installNext(root)
  } catch (error) {
    throw storageError('begin the next round in', root, error)
  } finally {
    await directory.close()
  }
}

async function archiveEarlier(root: string): Promise<string> {
  const earlier = join(root, PENDING, EARLIER)
  // A loop's state moves too. The next run has been given the state that belongs to its model.
  for (const name of [...MOVED, ...(await readdir(root)).filter(each => LOOP_STATE.test(each))])
    if (existsSync(join(root, name)) && !existsSync(join(earlier, name)))
      await renameFile(join(root, name), join(earlier, name))
  return await archiveRound(root, earlier)
}

async function installNext(root: string): Promise<void> {
  const pending = join(root, PENDING)
  for (const name of await readdir(pending)) {
    // Opening a run directory creates an empty `checkpoints` folder, which a rename on Windows does not replace.
    if (name === 'checkpoints' && existsSync(join(root, name))) await rmdir(join(root, name))
    await renameFile(join(pending, name), join(root, name))
  }
  await rmdir(pending)
  await syncDirectory(root)
}

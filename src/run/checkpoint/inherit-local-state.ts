import { copyFile, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { RunSpecification } from '../specification/schema.ts'
import { type History, localStateSources } from './ancestors.ts'
import { stateFolderOf } from './checkpoint.ts'
import { hasExpertFile, inheritExpert } from './expert-file.ts'

/** The files in which a user's own loop has its local tensors and declared state. They lie at the top of a round's folder. */
export const LOOP_STATE = /^(local|state)(-\d+-of-\d+)?\.pt$/

const loopFilesIn = async (folder: string): Promise<string[]> =>
  // Most models have no folder beside them.
  (await readdir(folder).catch(() => [])).filter(name => LOOP_STATE.test(name))

/**
 * Gives the folder of a new or fetched round the local state that belongs to its model: see `localStateSources`.
 * @param checkpoint the round's first checkpoint, beside which the site's expert goes, if it has one yet
 */
export async function inheritLocalState(
  specification: RunSpecification,
  history: History,
  { folder, checkpoint }: { folder: string; checkpoint?: string | undefined },
): Promise<void> {
  const sources = localStateSources(specification, history)
  const withExpert = sources.find(kept => hasExpertFile(kept.delivered!))
  if (checkpoint && withExpert) await inheritExpert(withExpert.delivered!, checkpoint)
  // The state at the top of a round's folder is that of its final model.
  const folders = sources.flatMap(kept =>
    kept.delivered === kept.checkpoint ? kept.directory : [stateFolderOf(kept.delivered!), kept.directory],
  )
  for (const directory of folders) {
    const names = await loopFilesIn(directory)
    for (const name of names) await copyFile(join(directory, name), join(folder, name))
    if (names.length > 0) return
  }
}

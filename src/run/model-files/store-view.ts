import { mkdir, rm } from 'node:fs/promises'
import { rememberHash, stampOf } from '../../core/files/remembered-hash.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { writeStored } from '../../core/files/stored-json.ts'
import { viewFile, viewFiles, viewFolder } from '../../pretrained/gguf/gguf-view.ts'
import type { WrittenPieces } from '../../pretrained/gguf/write-pieces.ts'

/**
 * Makes a view of written pieces, in place of any that is there. Its list comes last, so a view is whole or absent.
 * @param share gives a source its name in the view
 */
export async function storeView(
  view: string,
  { path, sources, stamp, ranges, sha256 }: WrittenPieces,
  share: (source: string, target: string) => Promise<void>,
): Promise<void> {
  await removeView(view)
  await mkdir(viewFolder(view))
  await renameFile(path, viewFile(view, 0))
  const isUnchanged = (await stampOf(sources)) === stamp
  for (const [i, source] of sources.entries()) await share(source, viewFile(view, i + 1))
  await writeStored('view', view, { ranges })
  if (isUnchanged) await rememberHash(view, sha256, viewFiles(view, ranges))
}

export async function removeView(view: string): Promise<void> {
  for (const path of [view, viewFolder(view)]) await rm(path, { recursive: true, force: true })
}

import { basename, dirname } from 'node:path'
import type { ConfidenceCurve } from '../../compute/generate/confidence.ts'
import { familyFolder, readFamily } from './family-file.ts'

/** What is known of how sure a model in a family's folder is; undefined for any other file, and for the whole model. */
export async function confidenceOf(path: string): Promise<ConfidenceCurve | undefined> {
  const folder = await familyFolder(dirname(path))
  if (folder === undefined) return undefined
  const { variants } = await readFamily(folder)
  return variants.find(({ file }) => file === basename(path))?.confidence
}

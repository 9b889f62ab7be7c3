import { type DataFile, isVerbatim } from '../../compute/data/files/data-file.ts'
import { splitOfName } from '../../compute/data/files/split-names.ts'
import type { TextFiles } from '../../compute/data/text-input.ts'
import type { TextChange } from './own-data.ts'

/**
 * Whether a run may have trained on other text than its files give today. The old readers are gone, so this holds
 * unless all of them provably agree with today's.
 * @param isInPlace whether the run has bytes as its tokens, and replaces no personal details
 * @throws MurmurError `DATA_INVALID`
 */
export async function mayReadOtherText(
  change: TextChange,
  { all, files, validation = [], skipped }: TextFiles,
  isInPlace: boolean,
): Promise<boolean> {
  if (change === 'conversations') return false
  if (change === 'line-ends') {
    // Files were read in place if all of them began like text that needs no decoding.
    const unchecked = [files, validation].filter(set => isInPlace && set.every(file => file.startsVerbatim))
    return await needsDecoding(unchecked.flat())
  }
  // Every reader took plain text as it is, but they disagree on which files to leave out.
  const mayLeaveOut =
    skipped.some(({ reason }) => reason !== 'empty') || all.some(({ name, isNamed }) => !isNamed && splitOfName(name))
  return mayLeaveOut || (await needsDecoding([...files, ...validation]))
}

async function needsDecoding(files: readonly DataFile[]): Promise<boolean> {
  for (const file of files) if (!(await isVerbatim(file))) return true
  return false
}

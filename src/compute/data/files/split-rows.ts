import type { DataFile } from './data-file.ts'
import { listSome, plural } from './invalid-data.ts'
import type { SplitFiles } from './split-files.ts'
import type { Split, SplitName } from './split-names.ts'

/** The splits that serve each purpose, best first. */
const SERVING: Readonly<Record<Split, readonly SplitName[]>> = {
  train: ['train', 'other'],
  validation: ['validation', 'test'],
  test: ['test', 'validation'],
}

/** Does for the rows and sheets of the chosen files what `splitFiles` has done for a folder. */
export function splitRows<File extends DataFile>(
  chosen: SplitFiles<File>,
  purpose: Split,
  needsValidation: boolean,
): SplitFiles<File> {
  const wantedOf = ({ splits }: File): SplitName | undefined => SERVING[purpose].find(split => splits?.[split])
  const hasTraining = purpose === 'train' && chosen.files.some(file => !file.splits || wantedOf(file))
  const isDivided = (file: File): boolean => {
    const { length } = Object.keys(file.splits ?? {})
    return wantedOf(file) ? length > 1 : length > 0 && hasTraining && !file.isNamed
  }
  const divided = chosen.files.filter(isDivided)
  const misused = chosen.files.filter(file => purpose === 'train' && file.splits && !wantedOf(file) && !isDivided(file))
  const rowsOf = (file: File, split?: SplitName): File[] => (split && file.splits![split] ? [{ ...file, split }] : [])
  const notesOf = (file: File): string[] =>
    Object.entries(file.splits!)
      .filter(([split]) => split !== wantedOf(file))
      .map(([split, count]) =>
        split === 'validation' && needsValidation
          ? `Used for validation, not for training: ${plural(count, 'row')} of ${listSome([file.path])}`
          : `Skipped ${plural(count, 'row')} (${split === 'other' ? 'no known' : split} split): ${listSome([file.path])}`,
      )
  return {
    files: chosen.files.flatMap(file => (isDivided(file) ? rowsOf(file, wantedOf(file)) : [file])),
    validation: [...chosen.validation, ...(needsValidation ? divided.flatMap(file => rowsOf(file, 'validation')) : [])],
    skipped: chosen.skipped,
    warnings: [
      ...chosen.warnings,
      ...(purpose === 'validation' ? [] : divided.flatMap(notesOf)),
      ...misused.map(
        ({ path }) => `Used for training, though all its rows are test or validation data: ${listSome([path])}`,
      ),
    ],
  }
}

import type { SkippedFile } from './documents/corpus-document.ts'
import type { Survey } from './files/survey-files.ts'

/** What a site's files hold that its user may not expect to be lost, or to be read. No other peer may get it. */
export interface Omissions {
  /** The number of examples or images that are read in full; 0 for documents. */
  read: number
  /** The number of examples that are too long or incomplete, or of images that cannot be decoded. */
  lost: number
  /** The files and classes of which nothing is left. */
  wholes: readonly string[]
  /** The files that were passed over in a folder of text, and the bytes of those that are read. */
  files?: { skipped: readonly SkippedFile[]; bytes: number }
  /** The rows that a spreadsheet hides, unless `data.hiddenRows` says what becomes of them. */
  hidden?: { count: number; first: string } | undefined
}

export const skippedFiles = ({ files, skipped }: Survey): NonNullable<Omissions['files']> => ({
  skipped,
  bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
})

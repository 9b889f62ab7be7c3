import { statSync } from 'node:fs'
import type { SkippedFile } from '../../compute/data/documents/corpus-document.ts'
import type { ReadSettings } from '../../compute/data/files/data-file.ts'
import { listSome, plural } from '../../compute/data/files/invalid-data.ts'
import { LOST_REASONS } from '../../compute/data/files/survey-files.ts'
import type { Omissions } from '../../compute/data/omissions.ts'
import type { DataConfig } from '../../compute/data/registry.ts'
import { answerNeeded } from '../../core/question.ts'

/** Losing this share of the data, or this number of examples, is worth only a warning. */
const FEW = { share: 0.05, examples: 3 }

/** Documents in formats that have no reader. */
const UNREAD_DOCUMENT = /\.(pdf|docx?|odt|epub|pptx?)$/i

/**
 * Asks before a site begins to train on rows that its user has hidden, or without much of what the user named.
 * @param settings the run's data settings as they apply at this site
 * @throws MurmurError `ANSWER_NEEDED`
 */
export function confirmData(
  { omissions, warnings = [] }: { omissions?: Omissions | undefined; warnings?: readonly string[] | undefined },
  settings: DataConfig,
): void {
  if (!omissions) return
  const { read, lost, hidden } = omissions
  if (hidden) {
    throw answerNeeded({
      situation: `A spreadsheet hides ${plural(hidden.count, 'row')} of this site's data (first: ${hidden.first}).`,
      question: 'Leave out the hidden rows?',
      flag: '--set data.hiddenRows=skip',
      otherwise: '--set data.hiddenRows=read',
    })
  }
  const { maxSkipped } = settings as ReadSettings
  const wholes = maxSkipped === undefined ? [...omissions.wholes, ...lostFiles(omissions)] : []
  const share = lost / Math.max(1, read + lost)
  if (wholes.length === 0 && (lost <= FEW.examples || share <= (maxSkipped ?? FEW.share))) return
  const found = [
    ...(lost > 0 ? [`Training would lose ${lost} of this site's ${read + lost} examples`] : []),
    ...(wholes.length > 0 ? [`Nothing would be left of ${listSome(wholes)}`] : []),
    ...warnings.filter(line => /^(Skipped|Dropped) /.test(line)),
  ]
  throw answerNeeded({
    situation: `${found.join('. ')}.`,
    question: 'Train without that data?',
    flag: `--set data.maxSkipped=${Math.max(FEW.share, Math.ceil(100 * share) / 100)}`,
  })
}

/**
 * Returns the skipped files that seem to be data. Folders also hold settings in JSON, and notes beside their examples,
 * so those count only if they are large.
 */
function lostFiles({ files, read }: Omissions): string[] {
  const { skipped = [], bytes = 0 } = files ?? {}
  const isLarge = (path: string): boolean => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > bytes
  const isData = ({ path, reason }: SkippedFile): boolean => {
    if (reason === 'documents beside examples') return isLarge(path) && !/readme|licen[cs]e/i.test(path)
    if (LOST_REASONS.includes(reason)) return !/\.json$/i.test(path) || isLarge(path)
    return read === 0 && UNREAD_DOCUMENT.test(path)
  }
  return skipped.filter(isData).map(({ path }) => path)
}

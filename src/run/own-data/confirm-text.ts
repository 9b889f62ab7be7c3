import { withoutEscapes } from '../../compute/data/files/invalid-data.ts'
import { findTrainingFiles } from '../../compute/data/text-input.ts'
import { answerNeeded } from '../../core/question.ts'
import { latestPaged } from '../checkpoint/checkpoint.ts'
import type { PagedCheckpoint } from '../checkpoint/checkpoint-file.ts'
import type { RunPaths } from '../checkpoint/run-directory.ts'
import { mayReadOtherText } from '../migrations/changed-text.ts'
import { type TextChange, textChangeOf } from '../migrations/own-data.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { DataRecord } from './data-record.ts'
import { type SiteData, withReading } from './site-data.ts'

export interface TextStart {
  /** Whether murmur's own trainer is about to read the files. */
  trains: boolean
  /** Whether the user has agreed to other text, or has asked for another run than the stored one. */
  isAgreed: boolean
  isFinished(state: PagedCheckpoint, specification: RunSpecification): boolean
}

/**
 * Asks before a stored run trains on, if its files may now give other text than it has trained on.
 * @returns what remains to be asked at a later start, because this one trains nothing
 * @throws MurmurError `ANSWER_NEEDED`, `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function confirmText(
  { checkpoints, specification: file }: RunPaths,
  specification: RunSpecification,
  [record, { data: paths, validation, reading }]: [before: DataRecord | undefined, now: SiteData],
  { trains, isAgreed, isFinished }: TextStart,
): Promise<TextChange | undefined> {
  const { data } = specification
  const change = textChangeOf(record, canonicalSpecification(specification))
  if (!change || isAgreed || data.kind !== 'text') return undefined
  const { state } = (await latestPaged(checkpoints, { runId: runId(specification) })) ?? {}
  if (!trains || !paths || (state && isFinished(state, specification))) return change
  if (!state?.step) return undefined
  const places = { paths, validationPaths: validation, directory: process.cwd() }
  const found = await findTrainingFiles(places, withReading(data, reading))
  const isInPlace = data.tokenizer.kind === 'bytes' && !reading?.redaction?.replace
  if (!(await mayReadOtherText(change, found, isInPlace))) return undefined
  const preview = `murmur data ${withoutEscapes(paths.join(' '))} --run ${file}`
  throw answerNeeded({
    situation: `This run began under other rules for reading files. Its data may now give other text, and other parts may be held out, so its validation loss may jump. Preview the text with \`${preview}\`.`,
    question: 'Train on with the text as it is read now?',
    flag: '--migrate',
  })
}

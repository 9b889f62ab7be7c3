import { dirname, resolve } from 'node:path'
import { withoutEscapes } from '../../compute/data/files/invalid-data.ts'
import { findTextFiles } from '../../compute/data/text-input.ts'
import { answerNeeded } from '../../core/question.ts'
import { latestPaged } from '../checkpoint/checkpoint.ts'
import { type RunPaths, runPaths } from '../checkpoint/run-directory.ts'
import { isFinished } from '../checkpoint/successor.ts'
import { encodedOtherwise } from '../migrations/changed-conversations.ts'
import { mayReadOtherText } from '../migrations/changed-text.ts'
import { type TextChange, textChangeOf } from '../migrations/own-data.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { dataChange } from './data-fingerprint.ts'
import { type DataRecord, readDataRecord, readRedaction, writeDataRecord } from './data-record.ts'
import { type SiteData, withReading } from './site-data.ts'
import { checkpointData } from './stored-data.ts'

export interface TextStart {
  /** Whether murmur's own trainer is about to read the files. */
  trains: boolean
  /** Whether the user has agreed to other text. */
  isAgreed: boolean
  /** Whether the run goes on under other settings, even if it has finished. */
  isExtended?: boolean
}

/**
 * Asks before a stored run trains on, if its files may now give other text than it has trained on.
 * @returns what remains to be asked at a later start, because this one trains nothing
 * @throws MurmurError `ANSWER_NEEDED`, `CORPUS_MISSING`, `DATA_INVALID`
 */
async function confirmText(
  { checkpoints, specification: file }: RunPaths,
  specification: RunSpecification,
  [record, own]: [before: DataRecord | undefined, now: SiteData],
  { trains, isAgreed, isExtended }: TextStart,
): Promise<TextChange | undefined> {
  const change = textChangeOf(record, canonicalSpecification(specification))
  if (!change || isAgreed) return undefined
  const { state } = (await latestPaged(checkpoints, { runId: runId(specification) })) ?? {}
  if (!trains || !own.data || (state && !isExtended && isFinished(state, specification))) return change
  if (!state?.step) return undefined
  const isOtherText = await readsOtherText(specification, own, change)
  if (!isOtherText && !(await encodedOtherwise(specification, own))) return undefined
  const situation = isOtherText
    ? 'This run began under other rules for reading files. Its data may now give other text, and the model may have trained on what is now held out.'
    : 'This run began under other rules for chat templates, and its examples now give other tokens: each answer follows the prompt that is served.'
  const preview = `murmur data ${withoutEscapes(own.data.join(' '))} --run ${file}`
  throw answerNeeded({
    situation: `${situation} Preview the text with \`${preview}\`.`,
    question: 'Train on with the text as it is read now?',
    flag: '--migrate',
  })
}

/**
 * Asks as `confirmText` does, before a run goes on within its round under other settings, such as more steps.
 * @throws MurmurError see `confirmText`
 */
export async function confirmExtension(
  { directory, specification }: { directory: string; specification: RunSpecification },
  own: SiteData,
  start: TextStart,
): Promise<void> {
  const record = await readDataRecord(directory, runId(specification))
  await confirmText(runPaths(directory), specification, [record, own], { ...start, isExtended: true })
}

/**
 * Returns a warning if a checkpoint may have trained on the part of its files that is held out today.
 * @param given the files that the user names; data among them is the user's own choice
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function heldOutWarning(
  checkpoint: Parameters<typeof checkpointData>[0],
  given: SiteData,
): Promise<string | undefined> {
  if (given.data || given.validation) return undefined
  const { path, specification } = checkpoint
  const record = await readDataRecord(dirname(dirname(resolve(path))), runId(specification))
  const change = textChangeOf(record, canonicalSpecification(specification))
  if (!change || !(await readsOtherText(specification, await checkpointData(checkpoint, given), change)))
    return undefined
  return 'This run read its files by other rules, so it may have trained on what is now held out. For a fair score, pass unseen data with --validation'
}

async function readsOtherText(
  { data }: RunSpecification,
  { data: paths, validation, reading }: SiteData,
  change: TextChange,
): Promise<boolean> {
  if (data.kind !== 'text' || !paths) return false
  const places = { paths, validationPaths: validation, directory: process.cwd() }
  const found = await findTextFiles(places, withReading(data, reading))
  return await mayReadOtherText(change, found, data.tokenizer.kind === 'bytes' && !reading?.redaction?.replace)
}

/**
 * Notes a site's files for the run in its directory.
 * @returns a warning, if they are not those that the run has trained on
 * @throws MurmurError `ANSWER_NEEDED` if the same files may now give other text
 */
export async function recordData(
  paths: RunPaths,
  specification: RunSpecification,
  files: Omit<DataRecord, 'run'>,
  start: TextStart,
): Promise<string | undefined> {
  const run = runId(specification)
  const before = await readDataRecord(paths.root, run)
  const unconfirmed = await confirmText(paths, specification, [before, files], start)
  const found = before && dataChange(before, files) && (await latestPaged(paths.checkpoints, { runId: run }))
  const isOver = found && isFinished(found.state, specification)
  // Data that nothing has trained on is still new at the next start.
  if (!isOver) {
    // A keeper names no files, but the site may train again, and must then still redact.
    const reading = files.reading ?? { redaction: await readRedaction(paths.root) }
    const fingerprint = files.fingerprint ?? before?.fingerprint
    await writeDataRecord(paths.root, { ...files, run, reading, fingerprint, unconfirmed })
  } else if (files.reading?.redaction)
    await writeDataRecord(paths.root, { ...before, reading: { ...before.reading, redaction: files.reading.redaction } })
  if (!found || found.state.step === 0) return undefined
  const effect = isOver
    ? 'this round has finished and does not train on it'
    : 'only the rest of this round trains on it'
  return `This site's data has changed, but ${effect}. For a full round, the founder adds --round ${(specification.round ?? 1) + 1} to its command, and the other sites join with the new invitation`
}

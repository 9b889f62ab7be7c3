import { existsSync } from 'node:fs'
import { basename, dirname, join, matchesGlob, relative, resolve, sep } from 'node:path'
import { listSome } from '../../compute/data/files/invalid-data.ts'
import { answerNeeded } from '../../core/question.ts'
import {
  changesOf,
  hasOtherBase,
  type PlacedRun,
  requireContinuable,
  runsFrom,
} from '../checkpoint/successor.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { confirmSharing, readSharing, type SharingInit } from '../checkpoint/sharing.ts'
import { readRound } from '../checkpoint/stored-rounds.ts'
import { type DataChange, dataChange } from '../own-data/data-fingerprint.ts'
import { absolutePath, type DataRecord, readDataRecord } from '../own-data/data-record.ts'
import { dataFiles } from '../specification/data-files.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'

export interface StartData extends Pick<DataRecord, 'data' | 'fingerprint'> {
  /** Whether no earlier run names these files. This decides whether data is new where contents cannot be compared. */
  hasOtherPaths: boolean
}

export async function changeSince({ directory, specification }: PlacedRun, init: StartData): Promise<DataChange> {
  const record = await readDataRecord(directory, runId(specification))
  if (record?.fingerprint && init.fingerprint) return dataChange(record, init)
  return init.hasOtherPaths ? 'replaced' : undefined
}

type StartInit = StartData & SharingInit & { nextRound?: boolean | undefined }

/**
 * Asks before a founder goes on from a model in its directory that the user may not have in mind: one of unrelated
 * files, or one that had a narrower audience.
 * @throws MurmurError `ANSWER_NEEDED`; `RUN_MISMATCH` if no answer could let the model go on
 */
export async function confirmStart(path: string, asked: RunSpecification, init: StartInit): Promise<void> {
  const { runs } = await runsFrom(runPaths(path).root)
  const last = runs.at(-1)
  if (!last || !(await readSharing(last.directory))) return
  const isNamed = init.nextRound || asked.round !== undefined
  // A round on another base begins with a new adapter.
  if (isNamed && hasOtherBase(last.specification, asked)) return
  const same = runs.findLast(({ specification }) => changesOf(specification, asked).length === 0)
  const change = await changeSince(same ?? last, init)
  if (!same && !isNamed) requireContinuable(last, changesOf(last.specification, asked))
  if (change === 'replaced' && !isNamed) await confirmRelated(path, last, init.data ?? [])
  if (same === last && !change && !isNamed && init.sharedWith !== 'nobody') await confirmNextRound(path, last)
  // A later round goes on from the last run. Whether any other start resumes an earlier one is decided later.
  const isLater = init.nextRound || (asked.round ?? 0) > (last.specification.round ?? 1)
  for (const { directory } of new Set([isLater ? last : (same ?? last), change || isNamed ? last : (same ?? last)]))
    await confirmSharing(directory, init)
}

/** Asks what to do with a run that has finished alone, in which other sites would find nothing left to train. */
async function confirmNextRound(path: string, { directory, specification }: PlacedRun): Promise<void> {
  if ((await readSharing(directory)) !== 'nobody' || !(await readRound(directory))?.model) return
  const round = (specification.round ?? 1) + 1
  throw answerNeeded({
    situation: `The run in ${path} was trained alone and has finished, so other sites cannot take part in it.`,
    question: `Begin round ${round} from its model, instead of a new run?`,
    flag: `--round ${round}`,
    otherwise: `--directory ${directoryFor(path, ['together'])}`,
  })
}

/** Asks before a round on files among which none of the last run's is named. */
async function confirmRelated(
  path: string,
  { directory, specification }: PlacedRun,
  data: readonly string[],
): Promise<void> {
  const earlier = (await readDataRecord(directory, runId(specification)))?.data ?? dataFiles(specification)
  const covers = (named: string, file: string): boolean =>
    named === file || (existsSync(file) && (file.startsWith(named + sep) || matchesGlob(file, named)))
  if (earlier.some(file => data.some(named => covers(absolutePath(named), absolutePath(file))))) return
  const round = (specification.round ?? 1) + 1
  const files = listSome(earlier.map(file => relative('.', file) || '.')) || 'the text that ships with murmur'
  throw answerNeeded({
    situation: `${path} holds a model of other data (${files}), none of which is named now. A round would go on from that model, with all that it has learned.`,
    question: `Begin round ${round} from it, instead of a new run?`,
    flag: `--round ${round}`,
    otherwise: `--directory ${directoryFor(path, data)}`,
  })
}

/** Names a directory after the data, so that the same answer to the same command resumes the same run. */
function directoryFor(path: string, [first = 'new']: readonly string[]): string {
  const name = /[\p{L}\p{N}][\p{L}\p{N}_-]*/u.exec(basename(resolve(first)))?.[0] ?? 'new'
  return join(dirname(path), `${basename(resolve(path))}-${name}`)
}

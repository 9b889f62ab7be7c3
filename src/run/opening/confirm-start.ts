import { basename, dirname, join, relative, resolve } from 'node:path'
import { listSome } from '../../compute/data/files/invalid-data.ts'
import { answerNeeded } from '../../core/question.ts'
import { changesOf, hasOtherBase, requireContinuable } from '../checkpoint/successor.ts'
import { type DataChange, dataChange } from '../own-data/data-fingerprint.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { DirectoryContents, HeldRun, StartRequest } from './read-directory.ts'

/** Returns the last run with these settings. */
export const runAskedFor = ({ runs }: DirectoryContents, asked: RunSpecification): HeldRun | undefined =>
  runs.findLast(({ specification }) => changesOf(specification, asked).length === 0)

export function dataChangeSince({ record }: HeldRun, request: StartRequest): DataChange {
  if (record?.fingerprint && request.fingerprint) return dataChange(record, request)
  return request.hasOtherPaths ? 'replaced' : undefined
}

/**
 * Asks before a founder goes on from a model in its directory that the user may not have in mind: one of unrelated
 * files.
 * @throws MurmurError `ANSWER_NEEDED`; `RUN_MISMATCH` if no answer could let the model go on
 */
export function confirmStart(contents: DirectoryContents, request: StartRequest): void {
  const { asked, nextRound } = request
  const last = contents.runs.at(-1)
  if (!last?.sharedWith) return
  const isNamed = nextRound || asked.round !== undefined
  // A round on another base begins with a new adapter.
  if (isNamed && hasOtherBase(last.specification, asked)) return
  const same = runAskedFor(contents, asked)
  const change = dataChangeSince(same ?? last, request)
  if (!same && !isNamed) requireContinuable(last, changesOf(last.specification, asked))
  if (change === 'replaced' && !isNamed) confirmRelated(contents, last, request.data ?? [])
}

/** Asks before a round on files among which none of the last run's is named. */
function confirmRelated(
  { path, unrelatedFiles }: DirectoryContents,
  { round }: HeldRun,
  data: readonly string[],
): void {
  if (!unrelatedFiles) return
  const files = listSome(unrelatedFiles.map(file => relative('.', file) || '.')) || 'the text that ships with murmur'
  throw answerNeeded({
    situation: `${path} holds a model of other data (${files}), none of which is named now. A round would go on from that model, with all that it has learned.`,
    question: `Begin round ${round + 1} from it, instead of a new run?`,
    flag: `--round ${round + 1}`,
    otherwise: `--directory ${directoryFor(path, data)}`,
  })
}

/** Names a directory after the data, so that the same answer to the same command resumes the same run. */
function directoryFor(path: string, [first = 'new']: readonly string[]): string {
  const name = /[\p{L}\p{N}][\p{L}\p{N}_-]*/u.exec(basename(resolve(first)))?.[0] ?? 'new'
  return join(dirname(path), `${basename(resolve(path))}-${name}`)
}

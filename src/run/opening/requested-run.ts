import { isDeepStrictEqual } from 'node:util'
import { isErrorCode } from '../../core/errors.ts'
import { answerNeeded } from '../../core/question.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { readRequest } from '../checkpoint/stored-request.ts'
import { type PlacedRun, runsFrom } from '../checkpoint/successor.ts'
import { unrecordedRunOf } from '../migrations/request.ts'
import { dataChange, dataFingerprint } from '../own-data/data-fingerprint.ts'
import { readDataRecord } from '../own-data/data-record.ts'
import type { RunHistory } from '../own-data/shared-specification.ts'
import { bringsOwnData, dataFiles } from '../specification/data-files.ts'
import { hasTuningRate } from '../specification/default-table.ts'
import { pinsSameFiles, type Request, requestOf, withModelOf } from '../specification/request.ts'
import { resolveDefaults } from '../specification/resolve-defaults.ts'
import { runFeatures } from '../specification/run-features.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { isUnset } from '../specification/unset-keys.ts'
import { type OwnData, settleRun } from './settle-run.ts'

interface RequestInit extends OwnData {
  directory: string
  history: RunHistory
  loop?: { pin(given: RunSpecification, stored: readonly RunSpecification[]): RunSpecification } | undefined
  /** Set if the run begins with given weights. */
  weights?: unknown
  signal: AbortSignal
}

export interface RequestedRun {
  /** The stored run that the request resumes, because neither its settings nor its files and data have changed. */
  unchanged?: RunSpecification | undefined
  /** The specification to complete otherwise. It has the model of the run that it would continue. */
  changed: RunSpecification
  /** The last run that has trained in the directory, with the request that led to it. */
  last?: { specification: RunSpecification; request: Request } | undefined
}

/**
 * Compares what a user asks for with what the runs of a directory were started with.
 * @param asked the user's specification, with the hashes of its files
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`; see `dataFingerprint`
 */
export async function requestedRun(asked: RunSpecification, init: RequestInit): Promise<RequestedRun> {
  const { runs } = await runsFrom(runPaths(init.directory).root)
  const stored = runs.map(({ specification }) => specification)
  const given = init.loop?.pin(asked, stored) ?? asked
  const newest = runs.at(-1)
  // A run that came to nothing, often by a mistake, binds its successor to nothing.
  const last =
    newest && hasTrained(newest, init)
      ? { specification: newest.specification, request: (await readRequest(newest)) ?? {} }
      : undefined
  // An earlier run without masks must not be resumed because `--secure` was forgotten.
  const needsMasks = last && runFeatures(last.specification).secure
  const open = runs.filter(
    ({ specification }) => pinsSameFiles(specification, given) && (!needsMasks || runFeatures(specification).secure),
  )
  const same = await sameSettings(given, open, init)
  const unchanged = same && (await hasSameData(same, given, init)) ? same.specification : undefined
  // A later round or an extension goes on from the same weights, whether or not its command still names them.
  const weights = { isPretrained: last ? hasTuningRate(last.specification) : init.weights !== undefined }
  const changed = resolveDefaults(last ? withModelOf(given, last.specification, last.request) : given, { weights })
  if (unchanged && !last && weights.isPretrained && isUnset(changed, 'optimizer.learningRate'))
    confirmRate(unchanged, changed)
  return { unchanged, changed, last }
}

/**
 * Asks before pretrained weights go into a run that was created without them, as by `murmur invite`. Its rate would
 * spoil them, but another rate makes another run.
 * @throws MurmurError `ANSWER_NEEDED`
 */
function confirmRate(stored: RunSpecification, asked: RunSpecification): void {
  if (!hasTuningRate(asked) || hasTuningRate(stored)) return
  throw answerNeeded({
    situation:
      'This run was created without --weights, so its learning rate is for training from scratch. With another rate it needs new invitations: give `murmur invite` that rate too.',
    question: 'Use the rate for fine-tuning?',
    flag: `--learning-rate ${asked.optimizer.learningRate}`,
    otherwise: `--learning-rate ${stored.optimizer.learningRate}`,
  })
}

const hasTrained = ({ specification }: PlacedRun, { history }: RequestInit): boolean =>
  history.runs.some(run => runId(run) === runId(specification))

async function sameSettings(
  given: RunSpecification,
  runs: readonly PlacedRun[],
  init: RequestInit,
): Promise<PlacedRun | undefined> {
  const request = requestOf(given)
  if (!request) return undefined
  const recorded = await Promise.all(runs.map(readRequest))
  const same = runs.findLast((_, i) => isDeepStrictEqual(recorded[i], request))
  if (same) return same
  const unrecorded = runs.filter((_, i) => !recorded[i]).map(({ specification }) => specification)
  const found = await unrecordedRunOf(request, given, unrecorded, async ({ steps: _, ...run }) => {
    const data = given.data.kind === 'text' ? { ...run.data, tokenizer: given.data.tokenizer } : run.data
    const epochs = request.epochs as RunSpecification['epochs']
    return (await settleRun({ ...run, base: given.base, data, epochs }, { ...init, isStored: true })).steps
  })
  return runs.find(({ specification }) => specification === found)
}

/** Compares the contents of the data where they are known, and else the names. */
async function hasSameData(run: PlacedRun, given: RunSpecification, init: RequestInit): Promise<boolean> {
  const { directory, specification } = run
  const record = await readDataRecord(directory, runId(specification))
  if (record?.fingerprint) {
    const fingerprint = await dataFingerprint(runPaths(init.directory), given, init, init.signal).catch(
      (error: unknown) => {
        // The host of a later stage needs no data, and any other site is told later.
        if (!isErrorCode(error, 'CORPUS_MISSING')) throw error
      },
    )
    if (fingerprint) return !dataChange(record, { data: init.data, fingerprint })
  }
  if (hasTrained(run, init)) return init.history.sameData !== undefined
  if (bringsOwnData(specification)) return init.data !== undefined
  const files = dataFiles(specification)
  return isDeepStrictEqual(files, dataFiles(given)) && (files.length > 0 || init.data === undefined)
}

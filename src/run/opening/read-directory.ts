import { existsSync } from 'node:fs'
import { matchesGlob, sep } from 'node:path'
import type { SharedWith } from '../../core/model/audience.ts'
import { type History, readHistory } from '../checkpoint/ancestors.ts'
import { latestPaged } from '../checkpoint/checkpoint.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { readSharing, wasTrainedAlone } from '../checkpoint/sharing.ts'
import { readRound, type StoredRound } from '../checkpoint/stored-rounds.ts'
import { changesOf, hadPartners, isFinished, runsFrom, swarmTokens } from '../checkpoint/successor.ts'
import { dataChange } from '../own-data/data-fingerprint.ts'
import { absolutePath, type DataRecord, readDataRecord } from '../own-data/data-record.ts'
import { dataFiles } from '../specification/data-files.ts'
import { isDoubtful, type RateRequest } from './confirm-rate.ts'
import type { FirstWeights } from './first-weights.ts'
import { beganOtherwise, beganSeries, firstWeightsOf } from './starting-weights.ts'

// The first step of opening a run: everything that `decideOpening` needs to know of the disk.

/** How a founder asks for a round, beside its number. */
export interface RoundRequest {
  /**
   * Whether to resume an unfinished round, or else begin the next one and announce it to the enrolled sites.
   * @default false
   */
  nextRound?: boolean | undefined
  /** Whether the round's result counts only once it is adopted. @default false */
  trial?: boolean | undefined
  /**
   * Whether to begin a round from the untrained model instead of the directory's. If false, the run goes on from that
   * model without the question that another learning rate may cause.
   * @default it goes on, or asks
   */
  startOver?: boolean | undefined
}

/** What a founder asks for. */
export interface StartRequest
  extends RoundRequest,
    RateRequest,
    Pick<DataRecord, 'data' | 'fingerprint' | 'startOverMark'> {
  /** Who gets the model after this start. */
  sharedWith: SharedWith
  /** Whether no earlier run names these files. This decides whether data is new where contents cannot be compared. */
  hasOtherPaths: boolean
  /**
   * A random `origin.attempt`, which tells a run from an earlier one with the same settings and parent, as after a
   * restored backup. Peers that start a run together, by a shared key or in public, must arrive at one id, and have none.
   */
  attempt?: string | undefined
  /** The folder of a stored round to start from. @default the directory's current model */
  from?: string | undefined
  /** The weights to begin with instead of random ones. */
  weights?: Pick<FirstWeights, 'path' | 'siteExpert' | 'sharedWith'> | undefined
  /** What the enrolled sites last heard, perhaps from another holder of the key. */
  announced?:
    | {
        round: number
        run: string
        specification?: string | undefined
        isFinished: boolean
        removed: readonly string[]
      }
    | undefined
}

export interface HeldRun extends StoredRound {
  /** The files that it trained on. */
  record: DataRecord | undefined
  /** Who may get its model; undefined if it has none. */
  sharedWith: SharedWith | undefined
  /** Whether its last start was one without other sites. @default false */
  wasAlone?: boolean
}

export interface DirectoryContents {
  path: string
  /** The directory's run and those that continue it, in their order. */
  runs: readonly HeldRun[]
  /** The next free directory for a run that continues them. */
  next: string
  /** The rounds in the last run's directory. */
  history: History
  /** How far the last run has come. It is read only if settings or data have changed, or it was trained alone. */
  progress?: { steps: number; tokens: number; isFinished: boolean; hadPartners?: boolean } | undefined
  /** The round that the request names with `from`. */
  named?: StoredRound | undefined
  /** The folders of the rounds that had another learning rate than the request, and show no clear gain. */
  doubtful?: readonly string[] | undefined
  /** The `--weights` that the directory's model began with. They are looked up only if it may start over without any. */
  firstWeights?: string | undefined
  /** The last run's files, unless the request names one of them again. */
  unrelatedFiles?: readonly string[] | undefined
  /** How the request's weights relate to the directory. Undefined if there are none, or they are one of its rounds. */
  foreignWeights?: { path: string; beganSeries: boolean; beganOtherwise: boolean } | undefined
}

/** @throws MurmurError `SPECIFICATION_INVALID`, `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED` */
export async function readDirectory(path: string, request: StartRequest): Promise<DirectoryContents> {
  const { root } = runPaths(path)
  const { runs: placed, next } = await runsFrom(root)
  const runs = await Promise.all(placed.map(({ directory }) => readHeldRun(directory)))
  const last = runs.at(-1)
  const { from, weights } = request
  const history = await readHistory(last?.directory ?? root)
  const doubtful: string[] = []
  for (const round of history.rounds) if (await isDoubtful(round, request)) doubtful.push(round.directory)
  const named = from === undefined ? undefined : await readRound(from)
  return {
    path,
    runs,
    next,
    history,
    doubtful,
    firstWeights: !weights && (request.startOver || !history.current) ? await firstWeightsOf(root) : undefined,
    progress: last && (await progressOf(last, request)),
    named,
    unrelatedFiles: last && unrelatedFiles(last, request.data ?? []),
    foreignWeights:
      weights && !from
        ? {
            path: weights.path,
            beganSeries: await beganSeries(root, weights.path),
            beganOtherwise: await beganOtherwise(root, weights.path),
          }
        : undefined,
  }
}

async function readHeldRun(directory: string): Promise<HeldRun> {
  const round = (await readRound(directory))!
  const [sharedWith, wasAlone] = [await readSharing(directory), await wasTrainedAlone(directory)]
  return { ...round, record: await readDataRecord(directory, round.run), sharedWith, wasAlone }
}

async function progressOf(last: HeldRun, request: StartRequest): Promise<DirectoryContents['progress']> {
  const isEdited = last.record && dataChange(last.record, request) === 'edited'
  const isSame = request.nextRound || changesOf(last.specification, request.asked).length === 0
  if (!isEdited && isSame && !(last.wasAlone && request.sharedWith !== 'nobody')) return undefined
  // Whoever goes on from a damaged checkpoint reports it, and a start that resumes an earlier run does not need it.
  const found = await latestPaged(runPaths(last.directory).checkpoints, { runId: last.run }).catch(() => undefined)
  if (!found) return undefined
  const { state } = found
  const tokens = swarmTokens(state)
  return {
    steps: state.step,
    tokens,
    isFinished: isFinished(state, last.specification),
    hadPartners: hadPartners(state),
  }
}

function unrelatedFiles({ record, specification }: HeldRun, data: readonly string[]): readonly string[] | undefined {
  const earlier = record?.data ?? dataFiles(specification)
  const covers = (named: string, file: string): boolean =>
    named === file || (existsSync(file) && (file.startsWith(named + sep) || matchesGlob(file, named)))
  const isRelated = earlier.some(file => data.some(named => covers(absolutePath(named), absolutePath(file))))
  return isRelated ? undefined : earlier
}

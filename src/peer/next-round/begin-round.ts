import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import { MurmurError } from '../../core/errors.ts'
import { latestPaged, listCheckpoints, writeCheckpoint } from '../checkpoint/checkpoint.ts'
import type { PagedCheckpoint } from '../checkpoint/checkpoint-file.ts'
import {
  changesOf,
  inheritSite,
  lineageAfter,
  type PlacedRun,
  requireContinuable,
  runsFrom,
  stateFor,
  swarmTokens,
} from '../checkpoint/place-run.ts'
import { openPrivacy } from '../checkpoint/privacy-file.ts'
import { openRunDirectory, type RunPaths, runPaths } from '../checkpoint/run-directory.ts'
import { inheritRevocations } from '../joining/run-key.ts'
import { type DataChange, dataChange } from '../own-data/data-fingerprint.ts'
import { type DataRecord, readDataRecord, writeDataRecord } from '../own-data/data-record.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { replaceRun } from './replace-run.ts'

interface RoundInit extends Pick<DataRecord, 'data' | 'fingerprint'> {
  /** Whether no earlier run names these files. It decides where their contents cannot be compared. */
  hasOtherPaths: boolean
  privacy?: PrivacyOptions | undefined
}

/**
 * Begins the next round in a founder's directory, if its data is new or `round` asks for it. A round is a run of its own, from step 0,
 * whose first parameters are the last run's.
 * @returns undefined if this start belongs to the present round
 * @throws MurmurError `RUN_MISMATCH`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`, `USAGE`
 */
export async function beginRound(
  path: string,
  asked: RunSpecification,
  init: RoundInit,
): Promise<PlacedRun | undefined> {
  const paths = runPaths(path)
  const { runs } = await runsFrom(paths.root)
  const last = runs.at(-1)
  const isTrained = last && (await listCheckpoints(runPaths(last.directory).checkpoints)).length > 0
  const present = isTrained ? (last.specification.round ?? 1) : 0
  requireRound(path, present, asked.round ?? (isTrained ? undefined : last?.specification.round))
  if (!isTrained) return undefined
  const same = runs.findLast(({ specification }) => changesOf(specification, asked).length === 0)
  const change = await changeSince(same ?? last, init)
  if (asked.round === present && change && !same) {
    const message = `Round ${present} in ${path} began on other data: pass --round ${present + 1} to train on this data`
    throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path, round: present } })
  }
  if (asked.round === undefined ? !change : asked.round === present) return undefined

  await using locks = new AsyncDisposableStack()
  for (const each of new Set([paths.root, last.directory])) locks.adopt(await openRunDirectory(each), it => it.close())
  const source = runPaths(last.directory)
  const run = runId(last.specification)
  const { state } = (await latestPaged(source.checkpoints, { runId: run }))!
  // Other sites may still be training: correcting a line must not leave them behind.
  if (asked.round === undefined && change === 'edited' && same === last && !isFinished(state, same.specification))
    return undefined
  const changes = changesOf(last.specification, asked)
  requireContinuable(last, changes)
  await openPrivacy(source, init.privacy)
  const specification = { ...asked, ...lineageAfter(last.specification, present + 1) }
  const archive = await replaceRun(paths, specification, async next => {
    await inheritSite({ paths: source, state }, next)
    await inheritRevocations([paths, source], next, runId(specification))
    await writeCheckpoint(next.checkpoints, stateFor(state, last.specification, specification), { keep: 1 })
  })
  const earlier = source.root === paths.root ? archive : source.root
  return { directory: path, specification, continues: { run, step: state.step, changes, round: present + 1, earlier } }
}

async function changeSince({ directory, specification }: PlacedRun, init: RoundInit): Promise<DataChange> {
  const record = await readDataRecord(directory, runId(specification))
  if (record?.fingerprint && init.fingerprint) return dataChange(record, init)
  return init.hasOtherPaths ? 'replaced' : undefined
}

function requireRound(path: string, present: number, asked: number | undefined): void {
  if (asked === undefined || asked === present || asked === present + 1) return
  const message =
    present === 0
      ? `${path} holds no model to begin round ${asked} with: pass the --directory of the earlier round, or use \`murmur join\``
      : `${path} holds round ${present}, so --round must be ${present} to resume it or ${present + 1} to begin the next, got ${asked}`
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path, round: asked } })
}

/**
 * Notes a site's files for the run in its directory.
 * @returns a warning, if they are not those that the run has trained on
 */
export async function recordData(
  paths: RunPaths,
  specification: RunSpecification,
  files: Omit<DataRecord, 'run'>,
): Promise<string | undefined> {
  const run = runId(specification)
  const before = await readDataRecord(paths.root, run)
  const found = before && dataChange(before, files) && (await latestPaged(paths.checkpoints, { runId: run }))
  const isOver = found && isFinished(found.state, specification)
  // Data that nothing has trained on is still new at the next start.
  if (!isOver)
    await writeDataRecord(paths.root, { ...files, run, fingerprint: files.fingerprint ?? before?.fingerprint })
  if (!found || found.state.step === 0) return undefined
  const effect = isOver
    ? 'this round has finished and does not train on it'
    : 'only the rest of this round trains on it'
  return `This site's data has changed, but ${effect}. For a full round, the founder adds --round ${(specification.round ?? 1) + 1} to its command, and the other sites join with the new invitation`
}

function isFinished(state: PagedCheckpoint, { steps, tokens = Infinity }: RunSpecification): boolean {
  const { progress } = state
  if (progress?.result || progress?.done === 1) return true
  return state.step >= (progress?.steps ?? steps ?? Infinity) || swarmTokens(state) >= tokens
}

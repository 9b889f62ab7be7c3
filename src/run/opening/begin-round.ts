import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import { MurmurError } from '../../core/errors.ts'
import { inheritRevocations } from '../access/run-key.ts'
import { latestPaged, writeCheckpoint } from '../checkpoint/checkpoint.ts'
import type { PagedCheckpoint } from '../checkpoint/checkpoint-file.ts'
import { deliveredState } from '../checkpoint/delivered-model.ts'
import { descentAfter, readHistory } from '../checkpoint/ancestors.ts'
import {
  changesOf,
  hasOtherBase,
  inheritSite,
  lineageAfter,
  newAttempt,
  type PlacedRun,
  requireContinuable,
  runsFrom,
  stateFor,
  swarmTokens,
} from '../checkpoint/successor.ts'
import { openPrivacy } from '../checkpoint/privacy-file.ts'
import { openRunDirectory, type RunPaths, runPaths } from '../checkpoint/run-directory.ts'
import { currentRound, readRound, type StoredRound } from '../checkpoint/stored-rounds.ts'
import { confirmText, type TextStart } from '../own-data/confirm-text.ts'
import { dataChange } from '../own-data/data-fingerprint.ts'
import { type DataRecord, readDataRecord, readRedaction, writeDataRecord } from '../own-data/data-record.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { changeSince, type StartData } from './confirm-start.ts'
import { inheritLocalState } from '../checkpoint/inherit-local-state.ts'
import { replaceRun } from '../checkpoint/replace-run.ts'
import { requireFirstWeights } from './round-weights.ts'

/** How a founder asks for a round, beside its number. */
export interface RoundRequest {
  /**
   * Whether to resume an unfinished round, or else begin the next one and announce it to the enrolled sites.
   * @default false
   */
  nextRound?: boolean | undefined
  /** Whether the round's result counts only once it is adopted. @default false */
  trial?: boolean | undefined
}

interface RoundInit extends StartData, RoundRequest {
  privacy?: PrivacyOptions | undefined
  /** Whether no other peer starts the same run by itself, so that its id may be random: see `newAttempt`. */
  isUnique: boolean
  /** The folder of a stored round to start from. @default the directory's current model */
  from?: string | undefined
  /** The path of `--weights`, if it is no round of this run. */
  foreignWeights?: string | undefined
  /** What the enrolled sites last heard, perhaps from another holder of the key. */
  announced?: { round: number; run: string; isFinished: boolean; removed: readonly string[] } | undefined
}

/**
 * Begins the next round in a founder's directory, if its data is new or `round` asks for it. A round is a run of its own, from step 0,
 * whose first parameters are an earlier run's.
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
  const last = runs.length > 0 ? await readRound(runs.at(-1)!.directory) : undefined
  const current = last && (await currentRound(last.directory))
  if (!last || !(last.checkpoint || current)) {
    if (init.trial || (init.announced?.round ?? 1) > 1) throw noModel(path)
    requireRound(path, 0, asked.round ?? last?.specification.round)
    return undefined
  }
  const start = await startOf(last, current, init)
  const isNew = init.nextRound ? !resumes(last, asked, start, init) : await isAskedFor(path, runs, last, asked, init)
  if (!isNew && init.trial && !last.specification.origin?.trial)
    throw new MurmurError({ code: 'USAGE', message: '--trial needs a round of its own: add --round next' })
  // Another base discards what the sites have trained, so new data alone must not move there.
  const isMoved = (init.nextRound || asked.round !== undefined) && hasOtherBase(start.specification, asked)
  if (!isNew && !last.checkpoint && !isMoved) requireRound(path, 0, last.specification.round)
  if (!isNew) return requireAttempt(last, asked)
  if (isMoved && init.from !== undefined)
    throw new MurmurError({
      code: 'USAGE',
      message: `${init.from} holds an adapter of another base: leave out --weights`,
    })
  if (!isMoved) await requireFirstWeights(paths.root, init.foreignWeights)

  await using locks = new AsyncDisposableStack()
  for (const each of new Set([paths.root, last.directory])) locks.adopt(await openRunDirectory(each), it => it.close())
  const source = runPaths(last.directory)
  const { state } = (await deliveredState(start.directory, start.run))!
  const changes = changesOf(start.specification, asked)
  if (!isMoved) requireContinuable(start, changes)
  await openPrivacy(source, init.privacy)
  const round = 1 + Math.max(last.round, init.announced?.round ?? 0)
  const history = await readHistory(last.directory)
  // Peers that compute the id by themselves may store different rounds, so what they store must not enter it.
  const descent = descentAfter(start.specification, last.specification, init.isUnique ? history : undefined)
  const inherited = {
    ...(descent && { descent }),
    ...(start.specification.origin?.siteExpert && !isMoved && { siteExpert: true }),
  }
  const origin = {
    ...inherited,
    ...(init.isUnique && { attempt: newAttempt() }),
    ...(asked.origin?.attempt && !init.isUnique && { attempt: asked.origin.attempt }),
    ...(start.model && !isMoved && { model: start.model }),
    ...(init.trial && { trial: true }),
  }
  // Peers that share a key may have ended the last round with different models, and must still agree on this one's id.
  const isNamed = init.isUnique || init.trial || start.directory !== last.directory
  const unnamed = Object.keys(inherited).length > 0 && { origin: { ...asked.origin, ...inherited } }
  const specification = { ...asked, ...lineageAfter(last.specification, round), ...(isNamed ? { origin } : unnamed) }
  const archive = await replaceRun(paths, specification, async next => {
    await inheritSite({ paths: source, state }, next)
    await inheritRevocations([paths, source], next, runId(specification), init.announced?.removed)
    if (isMoved) return
    const first = await writeCheckpoint(next.checkpoints, stateFor(state, start.specification, specification), {
      keep: 1,
    })
    // `--weights` may name a round of a copy of the directory, which this one no longer stores.
    const rounds = [...history.rounds.filter(kept => kept.directory !== start.directory), start]
    await inheritLocalState(specification, { ...history, rounds }, { folder: next.root, checkpoint: first.path })
  })
  const earlier = source.root === paths.root ? archive : source.root
  const from = start.directory === last.directory ? undefined : start.round
  return {
    directory: path,
    specification,
    continues: {
      run: last.run,
      step: state.step,
      changes,
      round,
      from,
      earlier,
      ...(isMoved && { hasOtherBase: true }),
    },
  }
}

/**
 * Refuses to resume another attempt at the round than the one asked for. A peer that still has a discarded attempt
 * would otherwise train apart from those that repeat the round.
 */
function requireAttempt({ directory, round, specification }: StoredRound, { origin }: RunSpecification): undefined {
  if (!origin?.attempt || origin.attempt === specification.origin?.attempt) return
  const message = `${directory} holds another attempt at round ${round}: restore its backup from before that round, or pass --round ${round + 1}`
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path: directory, round } })
}

/**
 * Returns the round whose model the next one starts from. A round that is asked for by its number goes on from an
 * unfinished one, as a user who has interrupted that expects. `--round next`, which a timer may run, must not.
 */
async function startOf(last: StoredRound, current: StoredRound | undefined, init: RoundInit): Promise<StoredRound> {
  if (init.from === undefined) {
    const goesOn = !init.nextRound && last.checkpoint && !last.model && !last.specification.origin?.trial
    return goesOn ? last : (current ?? last)
  }
  const named = await readRound(init.from)
  if (named?.checkpoint) return named
  throw new MurmurError({ code: 'USAGE', message: `${init.from} holds no model to begin a round with` })
}

/**
 * Whether `--round next` resumes the last round: it is unfinished, not replaced, and has the same settings and start.
 */
function resumes(last: StoredRound, asked: RunSpecification, start: StoredRound, init: RoundInit): boolean {
  const { origin } = last.specification
  const { announced } = init
  const isReplaced = announced && announced.round >= last.round && (announced.run !== last.run || announced.isFinished)
  return (
    last.checkpoint !== undefined &&
    !last.model &&
    !isReplaced &&
    changesOf(last.specification, asked).length === 0 &&
    Boolean(origin?.trial) === Boolean(init.trial) &&
    (start === last || start.model === (origin?.model ?? start.model))
  )
}

/** Whether the round's number or new data asks for another round. */
async function isAskedFor(
  path: string,
  runs: readonly PlacedRun[],
  last: StoredRound,
  asked: RunSpecification,
  init: RoundInit,
): Promise<boolean> {
  const present = last.round
  requireRound(path, present, asked.round)
  const same = runs.findLast(({ specification }) => changesOf(specification, asked).length === 0)
  const change = await changeSince(same ?? last, init)
  if (asked.round === present && change && !same) {
    const message = `Round ${present} in ${path} began on other data: pass --round ${present + 1} to train on this data`
    throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path, round: present } })
  }
  if (asked.round !== undefined) return asked.round !== present
  if (change !== 'edited' || same !== runs.at(-1)) return Boolean(change)
  // Edited data begins a round only after the last has finished. Other sites may still be training, and correcting a
  // line must not leave them behind.
  const found = await latestPaged(runPaths(last.directory).checkpoints, { runId: last.run })
  return !found || isFinished(found.state, last.specification)
}

function noModel(path: string): MurmurError {
  const message = `${path} holds no finished round to start from: train one, or take part in one with \`murmur join\``
  return new MurmurError({ code: 'RUN_MISMATCH', message, details: { path } })
}

function requireRound(path: string, present: number, asked: number | undefined): void {
  if (asked === undefined || asked === present || asked === present + 1) return
  const message =
    present === 0
      ? `${path} holds no model to begin round ${asked} with: pass the --directory of the earlier round, or use \`murmur join\``
      : `${path} holds round ${present}, so --round must be ${present} to resume it or ${present + 1} to begin the next, got ${asked}. A site that has missed a round uses \`murmur join\``
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path, round: asked } })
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
  start: Omit<TextStart, 'isFinished'>,
): Promise<string | undefined> {
  const run = runId(specification)
  const before = await readDataRecord(paths.root, run)
  const unconfirmed = await confirmText(paths, specification, [before, files], { ...start, isFinished })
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

function isFinished(state: PagedCheckpoint, { steps, tokens = Infinity }: RunSpecification): boolean {
  const { progress } = state
  if (progress?.result || progress?.done === 1) return true
  return state.step >= (progress?.steps ?? steps ?? Infinity) || swarmTokens(state) >= tokens
}

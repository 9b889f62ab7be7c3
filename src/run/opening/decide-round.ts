import { join } from 'node:path'
import { MurmurError, usage } from '../../core/errors.ts'
import { isWider, type SharedWith } from '../../core/model/audience.ts'
import { ancestorsAfter, type History, lineageAfter } from '../checkpoint/ancestors.ts'
import { ROUNDS } from '../checkpoint/run-directory.ts'
import type { StoredRound } from '../checkpoint/stored-rounds.ts'
import { changesOf, hasOtherBase, type PlacedRun, requireContinuable } from '../checkpoint/successor.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { isFirstOfItsModel, startsOver } from '../specification/starts-over.ts'
import { rateQuestion } from './confirm-rate.ts'
import { dataChangeSince, runAskedFor } from './confirm-start.ts'
import type { DirectoryContents, HeldRun, StartRequest } from './read-directory.ts'

/** A run of its own, from step 0, whose first parameters are an earlier run's. It takes over the directory. */
export interface NextRound extends PlacedRun {
  kind: 'round'
  last: StoredRound
  /** The round whose model it starts from; undefined if it starts over. */
  start: StoredRound | undefined
  /** Whether it moves to another base, and so starts from no earlier model. */
  isMoved: boolean
  /** The audience of the earlier models, if it starts over for a wider one. */
  withheldFor?: SharedWith | undefined
}

/**
 * Decides whether a start begins a round from the untrained model: because it asks for that, or because all earlier
 * rounds are trials or undone. The directory's sites, key and ledger stay as in any round.
 * @returns undefined if the start goes on from a model, or belongs to the present round
 * @throws MurmurError `RUN_MISMATCH`, `USAGE`
 */
export function decideStartOver(contents: DirectoryContents, request: StartRequest): NextRound | undefined {
  const { path, history, firstWeights } = contents
  const { asked, startOver, from, trial } = request
  if (startOver && from !== undefined) throw usage(`--start-over begins with no earlier model, such as that of ${from}`)
  const last = contents.runs.at(-1)
  if (!last || from !== undefined || !hasBegun(last, history)) return undefined
  const isSame = changesOf(last.specification, asked).length === 0
  const widens = isWider(request.sharedWith, last.sharedWith)
  // Only the very command that has started over resumes its round, and only until that has finished: what has changed
  // at other sites or in a user's script cannot be seen from here.
  const isRepeated = last.checkpoint
    ? !last.model && request.startOverMark !== undefined && request.startOverMark === last.record?.startOverMark
    : isFirstOfItsModel(last.specification)
  const replaces = startOver
    ? widens || !isSame || !isRepeated
    : startsOver(last.specification) && !last.checkpoint && !isSame
  if (!replaces && !startOver && startOf(last, contents, request)) return undefined
  const isUndone = last.round <= (history.undone ?? 0)
  if (!beginsRound(last, last, contents, request) && !replaces && !isUndone) return undefined
  if (firstWeights !== undefined)
    throw usage(`The model in ${path} began with ${firstWeights}: to start over, name that with --weights again`)
  const attempt = request.attempt ?? asked.origin?.attempt
  const specification = {
    ...asked,
    ...lineageAfter(last.specification, numberAfter(last, request)),
    origin: { ...(attempt && { attempt }), ...(trial && { trial }), descent: [] },
  }
  const withheldFor = widens ? last.sharedWith : undefined
  return { kind: 'round', directory: path, specification, last, start: undefined, isMoved: false, withheldFor }
}

/** Whether a directory is past the point where another first run could simply take its place. */
const hasBegun = ({ checkpoint, specification }: StoredRound, { current }: History): boolean =>
  Boolean(checkpoint || current) || startsOver(specification)

const numberAfter = (last: StoredRound, { announced }: StartRequest): number =>
  1 + Math.max(last.round, announced?.round ?? 0)

/**
 * Asks before a run goes on from a model that its learning rate may have ruined.
 * @throws MurmurError `ANSWER_NEEDED`
 */
export function confirmGoingOn(start: StoredRound, contents: DirectoryContents, request: StartRequest): void {
  const { doubtful, progress, runs } = contents
  const last = runs.at(-1)!
  // Whoever names a model, or agrees to share it, has chosen it.
  const isChosen = request.from !== undefined || isWider(request.sharedWith, last.sharedWith)
  const isUntrained =
    start.directory === last.directory && progress?.steps === 0 && isFirstOfItsModel(last.specification)
  if (request.startOver !== false && !isChosen && !isUntrained && doubtful?.includes(start.directory))
    throw rateQuestion(start, request.asked)
}

/**
 * Decides whether a start begins the next round, because its data is new or it asks for that.
 * @returns undefined if it belongs to the present round
 * @throws MurmurError `RUN_MISMATCH`, `USAGE`
 */
export function decideRound(contents: DirectoryContents, request: StartRequest): NextRound | undefined {
  const { path, history, foreignWeights } = contents
  const { asked, nextRound, trial, from } = request
  const last = contents.runs.at(-1)
  if (!last || !hasBegun(last, history)) {
    if ((request.announced?.round ?? 1) > 1) throw noModel(path)
    requireRound(path, 0, asked.round ?? last?.specification.round)
    return undefined
  }
  const start = startOf(last, contents, request) ?? last
  const isNew = beginsRound(last, start, contents, request)
  if (!isNew && trial && !last.specification.origin?.trial)
    throw usage('--trial needs a round of its own: add --round next')
  // Another base discards what the sites have trained, so new data alone must not move there.
  const isMoved = (nextRound || asked.round !== undefined) && hasOtherBase(start.specification, asked)
  if (!isNew && !last.checkpoint && !isMoved && !startsOver(last.specification))
    requireRound(path, 0, last.specification.round)
  if (!isNew) return requireAttempt(last, asked)
  if (isMoved && from !== undefined) throw usage(`${from} holds an adapter of another base: leave out --weights`)
  if (!isMoved && foreignWeights && !foreignWeights.beganSeries)
    throw new MurmurError({
      code: 'USAGE',
      message: `A later round starts from a model of its own run, and ${foreignWeights.path} is none: give --weights a folder below ${join(path, ROUNDS)} or a copy of that run directory, leave it out, or start a new run in another --directory`,
      details: { path: foreignWeights.path },
    })
  if (!isMoved) requireContinuable(start, changesOf(start.specification, asked))
  if (!isMoved) confirmGoingOn(start, contents, request)
  const round = { last, start, isMoved }
  return { kind: 'round', directory: path, specification: specificationOf(round, history, request), ...round }
}

function specificationOf(
  { last, start, isMoved }: Pick<NextRound, 'last' | 'isMoved'> & { start: StoredRound },
  history: History,
  request: StartRequest,
): RunSpecification {
  const { asked, attempt, trial } = request
  const round = numberAfter(last, request)
  // Peers that compute the id by themselves may store different rounds, so what they store must not enter it.
  const descent = ancestorsAfter(start.specification, last.specification, attempt ? history : undefined)
  const inherited = {
    ...(descent && { descent }),
    ...(start.specification.origin?.siteExpert && !isMoved && { siteExpert: true }),
  }
  const named = attempt ?? asked.origin?.attempt
  const origin = {
    ...inherited,
    ...(named && { attempt: named }),
    ...(start.model && !isMoved && { model: start.model }),
    ...(trial && { trial }),
  }
  // Peers that share a key may have ended the last round with different models, and must still agree on this one's id.
  const isNamed = attempt || trial || start.directory !== last.directory
  const unnamed = Object.keys(inherited).length > 0 && { origin: { ...asked.origin, ...inherited } }
  return { ...asked, ...lineageAfter(last.specification, round), ...(isNamed ? { origin } : unnamed) }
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
 * @returns undefined if all rounds are trials or undone
 */
function startOf(
  last: StoredRound,
  { history, named }: DirectoryContents,
  { from, nextRound }: StartRequest,
): StoredRound | undefined {
  if (from === undefined) {
    const counts = ({ checkpoint, specification, round }: StoredRound): boolean =>
      checkpoint !== undefined && !specification.origin?.trial && round > (history.undone ?? 0)
    if (!nextRound && counts(last) && !last.model) return last
    return history.current ?? (counts(last) ? last : history.rounds.findLast(counts))
  }
  if (named?.checkpoint) return named
  throw usage(`${from} holds no model to begin a round with`)
}

function beginsRound(last: HeldRun, start: StoredRound, contents: DirectoryContents, request: StartRequest): boolean {
  const isAsked = request.nextRound ? !resumes(last, start, request) : isAskedFor(last, contents, request)
  return isAsked || endsRehearsal(last, contents, request)
}

/**
 * Whether other sites are to join a run that was last trained alone. They get a round of their own, since the steps of
 * a rehearsal must not come out of their budget.
 * @throws MurmurError `RUN_MISMATCH` if the request names the rehearsal's round
 */
function endsRehearsal(last: HeldRun, { path, progress }: DirectoryContents, request: StartRequest): boolean {
  if (!last.wasAlone || request.sharedWith === 'nobody' || !last.checkpoint) return false
  if (request.asked.round === undefined) return true
  // By naming its round, a founder returns to a joint run with which it has gone on alone for a while.
  if (!progress?.steps || progress.hadPartners) return false
  const { round } = last
  const message = `Round ${round} in ${path} has used ${progress.steps} of its steps alone: pass --round ${round + 1} to give the sites all of theirs`
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path, round } })
}

/**
 * Whether `--round next` resumes the last round: it is unfinished, not replaced, and has the same settings and start.
 */
function resumes(last: StoredRound, start: StoredRound, { asked, announced, trial }: StartRequest): boolean {
  const { origin } = last.specification
  const isReplaced = announced && announced.round >= last.round && (announced.run !== last.run || announced.isFinished)
  return (
    last.checkpoint !== undefined &&
    !last.model &&
    !isReplaced &&
    changesOf(last.specification, asked).length === 0 &&
    Boolean(origin?.trial) === Boolean(trial) &&
    (start === last || start.model === (origin?.model ?? start.model))
  )
}

/** Whether the round's number or new data asks for another round. */
function isAskedFor(last: HeldRun, contents: DirectoryContents, request: StartRequest): boolean {
  const { path, progress } = contents
  const { asked } = request
  const present = last.round
  requireRound(path, present, asked.round)
  const same = runAskedFor(contents, asked)
  const change = dataChangeSince(same ?? last, request)
  if (asked.round === present && change && !same) {
    const message = `Round ${present} in ${path} began on other data: pass --round ${present + 1} to train on this data`
    throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path, round: present } })
  }
  if (asked.round !== undefined) return asked.round !== present
  // Whoever has chosen to go on from a finished run needs a budget for that.
  if (request.startOver === false && !same && progress && isSpent(progress, asked)) return true
  if (change !== 'edited' || same !== last) return Boolean(change)
  // Edited data begins a round only after the last has finished. Other sites may still be training, and correcting a
  // line must not leave them behind.
  return progress?.isFinished ?? true
}

/** Whether a run has come so far that these settings leave nothing to train. */
export const isSpent = (progress: { steps: number; tokens: number }, asked: RunSpecification): boolean =>
  asked.tokens === undefined ? progress.steps >= (asked.steps ?? Infinity) : progress.tokens >= asked.tokens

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

import { join } from 'node:path'
import { MurmurError, usage } from '../../core/errors.ts'
import { ancestorsAfter, type History, lineageAfter } from '../checkpoint/ancestors.ts'
import { ROUNDS } from '../checkpoint/run-directory.ts'
import type { StoredRound } from '../checkpoint/stored-rounds.ts'
import { changesOf, hasOtherBase, type PlacedRun, requireContinuable } from '../checkpoint/successor.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { dataChangeSince, runAskedFor } from './confirm-start.ts'
import type { DirectoryContents, HeldRun, StartRequest } from './read-directory.ts'

/** A run of its own, from step 0, whose first parameters are an earlier run's. It takes over the directory. */
export interface NextRound extends PlacedRun {
  kind: 'round'
  last: StoredRound
  /** The round whose model it starts from. */
  start: StoredRound
  /** Whether it moves to another base, and so starts from no earlier model. */
  isMoved: boolean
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
  if (!last || !(last.checkpoint || history.current)) {
    if (trial || (request.announced?.round ?? 1) > 1) throw noModel(path)
    requireRound(path, 0, asked.round ?? last?.specification.round)
    return undefined
  }
  const start = startOf(last, contents, request)
  const isNew = nextRound ? !resumes(last, start, request) : isAskedFor(last, contents, request)
  if (!isNew && trial && !last.specification.origin?.trial)
    throw usage('--trial needs a round of its own: add --round next')
  // Another base discards what the sites have trained, so new data alone must not move there.
  const isMoved = (nextRound || asked.round !== undefined) && hasOtherBase(start.specification, asked)
  if (!isNew && !last.checkpoint && !isMoved) requireRound(path, 0, last.specification.round)
  if (!isNew) return requireAttempt(last, asked)
  if (isMoved && from !== undefined) throw usage(`${from} holds an adapter of another base: leave out --weights`)
  if (!isMoved && foreignWeights && !foreignWeights.beganSeries)
    throw new MurmurError({
      code: 'USAGE',
      message: `A later round starts from a model of its own run, and ${foreignWeights.path} is none: give --weights a folder below ${join(path, ROUNDS)} or a copy of that run directory, leave it out, or start a new run in another --directory`,
      details: { path: foreignWeights.path },
    })
  if (!isMoved) requireContinuable(start, changesOf(start.specification, asked))
  const round = { last, start, isMoved }
  return { kind: 'round', directory: path, specification: specificationOf(round, history, request), ...round }
}

function specificationOf(
  { last, start, isMoved }: Pick<NextRound, 'last' | 'start' | 'isMoved'>,
  history: History,
  { asked, attempt, trial, announced }: StartRequest,
): RunSpecification {
  const round = 1 + Math.max(last.round, announced?.round ?? 0)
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
 */
function startOf(
  last: StoredRound,
  { history, named }: DirectoryContents,
  { from, nextRound }: StartRequest,
): StoredRound {
  if (from === undefined) {
    const goesOn = !nextRound && last.checkpoint && !last.model && !last.specification.origin?.trial
    return goesOn ? last : (history.current ?? last)
  }
  if (named?.checkpoint) return named
  throw usage(`${from} holds no model to begin a round with`)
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
  if (change !== 'edited' || same !== last) return Boolean(change)
  // Edited data begins a round only after the last has finished. Other sites may still be training, and correcting a
  // line must not leave them behind.
  return progress?.isFinished ?? true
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
